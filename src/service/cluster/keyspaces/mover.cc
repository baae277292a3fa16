// Keyspaces on their way in or out, carried on by the node that leads the system group: it looks at
// each that does not just serve, and takes the next step. Every step can be taken twice, by two
// nodes, or by one that was thought dead: orders to groups carry the generation that they follow
// from, and groups refuse those of an earlier one (core/catalogue/boundary.h); the catalogue itself
// is changed by a transaction that watches its version (docs/internals/adr/0017).
#include "service/cluster/keyspaces/mover.h"

#include <algorithm>

#include "base/mutant.h"
#include "service/cluster/calls.h"
#include "service/node/identity/keyspaces.h"

namespace asterias::node {
namespace {

using Step = catalogue::Order::What;
using catalogue::State;
using Part = SliceOf::Part;

constexpr Duration kMoverPause = milliseconds(100);
constexpr Duration kSliceTime = seconds(3);  // until some replica is far enough
constexpr Duration kSlicePause = milliseconds(50);
constexpr GroupId kDefaultGroup{2};

std::string holds(std::string_view who, uint64_t keys) {
    return std::string(who) + " holds " + std::to_string(keys) + (keys == 1 ? " key" : " keys");
}

bool is_still(const catalogue::Catalogue& catalogue, const catalogue::Keyspace& before) {
    const auto* now = catalogue.find(before.id);
    return now && now->state == before.state;
}

}  // namespace

// The index of its entry, or of a later one; nullopt: not done, or nobody knows.
port::Task<std::optional<LogIndex>> KeyspaceMover::tell(GroupId group, catalogue::Order order) {
    const auto outcome =
        co_await access_.ask(group, catalogue::command_of(order, catalogue::keyspace_of(group)));
    if (!outcome || outcome->reply != kv::Reply::ok()) co_return std::nullopt;
    co_return outcome->evidence.index;
}

// ------------------------------------------------------------------------------- slices

Bytes encode_slice_of(const SliceOf& what) {
    wire::Writer out(64);
    out.varint(what.group.value).varint(what.index.value).bytes(what.name);
    out.u8(static_cast<uint8_t>(what.part)).bytes(what.from).bytes(what.collection);
    return out.take();
}

port::Task<Result<Bytes>> KeyspaceMover::answer_slice(Bytes payload) {
    wire::Reader in(payload);
    SliceOf what;
    what.group = GroupId(in.varint());
    what.index = LogIndex(in.varint());
    what.name = in.bytes().str();
    what.part = static_cast<Part>(in.u8());
    if (what.part > Part::RecentResults) in.set_failed();
    what.from = in.bytes();
    what.collection = in.bytes();
    if (!what.collection.empty() && what.collection.size() < kv::kElementPrefixBytes)
        in.set_failed();
    if (!in.ok() || !in.at_end()) co_return fail(Errc::Corrupt, "slice");
    auto slice = co_await read_local_slice(access_.first(), std::move(what));
    if (!slice) co_return std::unexpected(slice.error());
    wire::Writer out(1024);
    out.bytes(replica::encode_pairs(slice->pairs)).bytes(slice->next);
    co_return out.take();
}

// From any node that has it. nullopt: none has, or this node stops.
port::Task<std::optional<Slice>> KeyspaceMover::read_slice(SliceOf what) {
    const Instant deadline = access_.now() + kSliceTime;
    while (!access_.closing() && access_.now() < deadline) {
        if (auto here = co_await read_local_slice(access_.first(), what))
            co_return std::move(*here);
        auto members = co_await access_.reachable();
        // The leader is the first to have it.
        const NodeId leader = access_.first().router().leader_of(what.group);
        std::ranges::rotate(members, std::ranges::find(members, leader, &catalogue::Member::node));
        for (const auto& member : members) {
            if (access_.closing()) co_return std::nullopt;
            const auto answer =
                co_await access_.call(member, kSlice, encode_slice_of(what), ClusterAccess::kAsk);
            if (!answer) continue;
            wire::Reader in(*answer);
            auto pairs = replica::decode_pairs(in.bytes());
            Slice slice{{}, in.bytes()};
            if (!pairs || !in.ok()) continue;
            slice.pairs = std::move(*pairs);
            co_return slice;
        }
        co_await access_.pause(kSlicePause);
    }
    co_return std::nullopt;
}

// All that are stored. One that is past its deadline counts until its leader has deleted it: only
// that one's clock decides when, and a clock that is wrong here must not take it for gone.
port::Task<std::optional<uint64_t>> KeyspaceMover::count_keys(GroupId group, std::string name,
                                                              LogIndex index) {
    uint64_t keys = 0;
    SliceOf what{group, index, std::move(name), Part::Keys, {}};
    do {
        const auto slice = co_await read_slice(what);
        if (!slice) co_return std::nullopt;
        keys += slice->pairs.size();
        what.from = slice->next;
    } while (!what.from.empty());
    co_return keys;
}

// Runs before the fence, so that no command waits for it (core/catalogue/results.h).
port::Task<bool> KeyspaceMover::copy_results_ahead(catalogue::Keyspace keyspace,
                                                   uint64_t generation) {
    const auto tracked = co_await tell(kDefaultGroup, {Step::Track, generation, keyspace.name, {}});
    if (!tracked) co_return false;
    co_return co_await copy_slices(keyspace, generation,
                                   {kDefaultGroup, *tracked, keyspace.name, Part::Results, {}});
}

// What `default` has of it, and the results of clients' requests that it lacks, into its group.
port::Task<bool> KeyspaceMover::copy_all(catalogue::Keyspace keyspace, uint64_t generation,
                                         LogIndex index) {
    for (const Part part : {Part::Keys, Part::RecentResults})
        if (!co_await copy_slices(keyspace, generation,
                                  {kDefaultGroup, index, keyspace.name, part, {}}))
            co_return false;
    co_return true;
}

port::Task<bool> KeyspaceMover::copy_slices(catalogue::Keyspace keyspace, uint64_t generation,
                                            SliceOf what) {
    do {
        if (!is_still(*access_.catalogue(), keyspace)) co_return false;  // it was called off
        auto slice = co_await read_slice(what);
        if (!slice) co_return false;
        catalogue::Order import{Step::Import, generation, keyspace.name, {}};
        for (const auto& [key, value] : slice->pairs) {
            const bool is_key = what.collection.empty() && what.part == Part::Keys;
            const std::string_view id =
                is_key ? kv::collection_of(value.view()) : std::string_view();
            if (id.empty()) continue;
            SliceOf elements = what;
            elements.from = {};
            elements.collection = Bytes::copy(key.str().append(id));
            if (!co_await copy_slices(keyspace, generation, std::move(elements))) co_return false;
        }
        for (auto& pair : slice->pairs)
            import.items.push_back({std::move(pair.key), std::move(pair.value)});
        if (MUTANT(node_move_leaves_a_key) && import.items.size() > 1) import.items.pop_back();
        if (!import.items.empty() && !co_await tell(keyspace.group(), std::move(import)))
            co_return false;
        what.from = slice->next;
    } while (!what.from.empty());
    co_return true;
}

port::Task<bool> KeyspaceMover::clear_all(catalogue::Keyspace keyspace, uint64_t generation,
                                          LogIndex index) {
    SliceOf what{kDefaultGroup, index, keyspace.name, Part::Keys, {}};
    do {
        auto slice = co_await read_slice(what);
        if (!slice) co_return false;
        catalogue::Order clear{Step::Clear, generation, keyspace.name, {}};
        for (auto& pair : slice->pairs)
            clear.items.push_back(
                {std::move(pair.key), Bytes::copy(pair.value.view().substr(0, kv::kHeadBytes))});
        // The first order is sent even without keys, since it ends the tracking of results.
        const bool needed = !clear.items.empty() || what.from.empty();
        if (needed && !co_await tell(kDefaultGroup, std::move(clear))) co_return false;
        what.from = slice->next;
    } while (!what.from.empty());
    co_return true;
}

// ------------------------------------------------------------------------------- steps

// The catalogue behind the next step of this keyspace; nullopt: not yet.
port::Task<std::optional<catalogue::Catalogue>> KeyspaceMover::step(catalogue::Catalogue now,
                                                                    catalogue::Keyspace k) {
    const uint64_t generation = now.generation;
    const catalogue::Order fence{Step::Fence, generation, k.name, {}};
    switch (k.state) {
        case State::Serving:
            break;
        case State::Founding: {
            kv::Command hello;
            hello.op = kv::Op::Exists;
            hello.keys.push_back(Bytes::literal("-"));
            const auto led = co_await access_.ask(k.group(), std::move(hello));
            if (!led) break;
            const bool closed = led->reply.text.view() == execute::kMoved;  // by an earlier copy
            if (!closed && led->reply.kind != kv::Reply::Kind::Integer) break;
            if (now.level >= kv::Level::Overtaking && !co_await copy_results_ahead(k, generation))
                break;
            co_return catalogue::advanced(now, k.id);
        }
        case State::Fencing: {
            const auto fenced = co_await tell(kDefaultGroup, fence);
            if (!fenced) break;
            const auto keys = co_await count_keys(kDefaultGroup, k.name, *fenced);
            if (!keys) break;
            if (*keys && !k.move)
                co_return catalogue::refused(now, k.id,
                                             holds("default", *keys) +
                                                 " that would belong to keyspace " + k.name +
                                                 ". Move the keys (asterias keyspace create " +
                                                 k.name + " --move), or delete them first");
            co_return catalogue::advanced(now, k.id);
        }
        case State::Copying: {
            const catalogue::Order await{Step::Await, generation, k.settings.restore, {}};
            if (!await.name.empty() && !co_await tell(k.group(), await)) break;
            const auto fenced = co_await tell(kDefaultGroup, fence);
            if (!fenced || !co_await copy_all(k, generation, *fenced)) break;
            co_return catalogue::advanced(now, k.id);
        }
        case State::Opening:
            if (!co_await tell(k.group(), {Step::Open, generation, k.name, {}})) break;
            co_return catalogue::advanced(now, k.id);
        case State::Clearing: {
            if (is_founding_group(access_.identity().founding, k.group()))
                co_return catalogue::advanced(now, k.id);  // `default` never had any
            const auto fenced = co_await tell(kDefaultGroup, fence);
            if (!fenced) break;
            if (!MUTANT(node_clear_forgotten) && !co_await clear_all(k, generation, *fenced)) break;
            co_return catalogue::advanced(now, k.id);
        }
        case State::Closing: {
            const auto closed = co_await tell(k.group(), {Step::Close, generation, k.name, {}});
            if (!closed) break;
            const bool blind = k.force || MUTANT(node_drop_uncounted);
            const auto keys = blind ? 0 : co_await count_keys(k.group(), {}, *closed);
            if (!keys) break;
            if (*keys)
                co_return catalogue::refused(
                    now, k.id,
                    holds("keyspace " + k.name, *keys) +
                        ". Delete the keys first, or use --force to delete them with the keyspace");
            co_return catalogue::advanced(now, k.id);
        }
        case State::Lifting:
            if (!co_await tell(kDefaultGroup, {Step::Lift, generation, k.name, {}})) break;
            co_return catalogue::gone(now, k.id);
    }
    co_return std::nullopt;
}

port::Task<> KeyspaceMover::carry_keyspaces_on() {
    const auto recorded = co_await access_.read_record();
    if (!recorded) co_return;
    const catalogue::Catalogue& now = recorded->catalogue;
    // Its groups are known to the router then.
    if (now.generation != access_.catalogue()->generation) co_return;
    for (const auto& k : now.keyspaces) {
        if (k.state == State::Serving || access_.closing()) continue;
        auto next = co_await step(now, k);
        if (!next) continue;
        const auto* after = next->find(k.id);
        const std::string word(after ? word_of(after->state) : "gone");
        const auto stored = co_await store_step(*recorded, k, std::move(*next));
        if (stored && *stored) log_.info("keyspace " + k.name + ": " + word);
        co_return;  // it is another catalogue now
    }
}

// A copy takes its time: what others order meanwhile must not send it back to its beginning. No
// keyspace is in that state twice, so one that still is has been there all the while, and what is
// copied is copied.
port::Task<Result<bool>> KeyspaceMover::store_step(ClusterAccess::Recorded recorded,
                                                   catalogue::Keyspace k,
                                                   catalogue::Catalogue next) {
    auto stored = co_await access_.store_record(recorded.version, std::move(next));
    const bool copied =
        k.state == State::Copying ||
        (k.state == State::Founding && recorded.catalogue.level >= kv::Level::Overtaking);
    while (stored && !*stored && copied && !access_.closing()) {
        const auto newer = co_await access_.read_record();
        if (!newer) co_return std::unexpected(newer.error());
        if (!is_still(newer->catalogue, k)) break;
        stored = co_await access_.store_record(newer->version, advanced(newer->catalogue, k.id));
    }
    co_return stored;
}

port::Task<> KeyspaceMover::run() {
    while (!access_.closing()) {
        const CataloguePtr known = access_.catalogue();
        if (known->unsettled() && co_await access_.leads_system()) co_await carry_keyspaces_on();
        co_await access_.pause(known->unsettled() ? kMoverPause : seconds(60), known->generation);
    }
}

}  // namespace asterias::node
