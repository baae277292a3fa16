// Evaluates a batch of requests (orders) that a coordinator has sent to one replica.
#include "facet/ap/request_batch.h"

#include <algorithm>

#include "base/hash.h"
#include "core/store/command.h"
#include "core/store/facet.h"
#include "facet/ap/pages.h"
#include "facet/ap/rules.h"
#include "facet/ap/writes.h"

namespace asterias::ap {
namespace {

using kv::Reply;

constexpr std::string_view kNoSiblings =
    "ERR this keyspace keeps no siblings. Create one with asterias keyspace create NAME --mode ap "
    "--conflicts siblings";

std::vector<kv::Command> commands_of(const Order& order) {
    std::vector<kv::Command> commands;
    for (const Bytes& bytes : order.commands) {
        wire::Reader in(bytes);
        const kv::Command& command = commands.emplace_back(kv::decode_command(in));
        CHECK(in.ok() && main_of(command).keys.size() == 1, "an order has commands on one key");
        CHECK(order.verb == Verb::Digest || command.is_write() == (order.verb == Verb::Write),
              "the commands of an order fit its verb");
    }
    CHECK(!commands.empty(), "such an order has commands");
    return commands;
}

Reply siblings_of(Key& key, const Rules& rules) {
    if (!rules.keeps_siblings) return Reply::error(kNoSiblings);
    const bool exists = key.kind() != Kind::None && !key.is_expired();
    if (exists && key.kind() != Kind::String) return Reply::error(kv::kWrongType);
    Cell head = key.open(key.id()).cell;
    Reply values = Reply::list();
    const Bytes context = context_of(key.id(), head.versions.seen);
    // Only the first value in the reply includes the increments of the counter.
    for (; exists && head.has_value(); head.removed = head.added) {
        values.items.push_back(Reply::bulk(Bytes::copy(head.value(Kind::String))));
        if (!head.versions.siblings.empty()) head.versions.siblings.erase(latest_of(head.versions));
    }
    return {Reply::Kind::Array, 0, {}, {Reply::bulk(context), std::move(values)}};
}

// Returns the digest of the first element that has a value and is not in `removed`, or 0.
uint64_t witness_of(Copy& copy, const Key& key, const std::vector<Bytes>& removed) {
    uint64_t witness = 0;
    size_t seen = 0, bytes = 0;
    if (key.kind() <= Kind::String) return 0;
    copy.each_below(Shelf::Elements, key.id(), {}, [&](const Bytes& id, const Bytes& value) {
        const Bytes state = decoded<Stored>(value).state;
        const auto cell = decode_cell(state);
        if (cell && cell->has_value() && std::ranges::count(removed, id) == 0)
            witness = digest_of(id, state);
        bytes += value.size();
        return !witness && ++seen < kPageCells && bytes < kPageBytes;
    });
    return witness;
}

// Returns the digest of the cells that the commands touch, and a summary of the whole key.
Report digests_for(Copy& copy, Key& key, const std::vector<kv::Command>& commands) {
    Report report{.is_large = key.record().has_buckets};
    const uint64_t head = digest_of(key.id(), key.record().head.state);
    bool is_whole = false, has_other_type = false;
    std::vector<Bytes> removed;
    for (const kv::Command& command : commands)
        for (Bytes& part : parts_of(command)) {
            if (part == key.id()) {
                report.number += key.record().digest;
                is_whole = true;
                continue;
            }
            report.number += head + digest_of(part, key.stored(part).state);
            has_other_type |= key.has_other_than(kind_of(part));
            if (key.has_deadline() && removes(command)) removed.push_back(std::move(part));
        }
    if (is_whole) return report;
    report.outline = {.digest = key.record().digest, .is_unsure = has_other_type};
    if (key.has_deadline() && commands.front().is_write()) {
        report.outline.witness = witness_of(copy, key, removed);
        report.outline.is_unsure |= report.outline.witness == 0;
    }
    return report;
}

Report read(Copy& copy, const Order& order) {
    const std::vector<kv::Command> commands = commands_of(order);
    const kv::Command& first = main_of(commands.front());
    Key key(copy, key_id(first.database, first.keys[0].view()));
    if (order.verb == Verb::Read && key.is_unfinished()) return {.stop = Stop::More};
    Report report = digests_for(copy, key, commands);
    if (order.verb == Verb::Digest) return report;
    for (const kv::Command& command : commands) {
        if (!report.replies.empty() && !copy.has_budget()) break;
        const kv::Command& main = main_of(command);
        const bool wants_siblings =
            main.op == kv::Op::Call && main.number == std::to_underlying(Call::AsteriasSiblings);
        Reply reply = wants_siblings ? siblings_of(key, order.rules) : copy.run(main);
        if (reply.content_bytes() > kv::kReplyBytesMax) reply = Reply::error(kv::kReplyTooLong);
        if (command.op == kv::Op::Batch)
            reply = Reply{Reply::Kind::Array, 0, {}, {std::move(reply), key.version()}};
        copy.spend(1, report.replies.emplace_back(encode(reply)).size());
    }
    return report;
}

// Calls `change` with each item and its opened cell. Reports how many cells have changed.
template <typename Change>
Report change_cells(Copy& copy, const Order& order, Change change) {
    Report report;
    for (auto next = order.items.begin(); next != order.items.end();) {
        Key key(copy, key_of(next->id));
        const auto first = next;
        while (next != order.items.end() && key_of(next->id) == key.id())
            ++next;
        // The loop runs backwards, so that the head of a key is dropped after its elements.
        for (auto item = next; item-- != first;) {
            Key::Open open = key.open(item->id);
            change(key, open, *item);
            report.number += key.save(open);
        }
        key.finish();
    }
    return report;
}

void merge(const Key&, Key::Open& open, const Item& item) {
    if (item.state == open.before.state) return;
    auto other = decode_cell(item.state);
    CHECK(other.has_value(), "a cell of another copy can be decoded");
    open.cell.merge(*other);
}

void confirm(const Key&, Key::Open& open, const Item& item) {
    if (open.own.mark == item.mark) open.own = {open.own.epoch};
}

void drop(const Key& key, Key::Open& open, const Item& item) {
    const bool has_deadline_of_others =
        open.id == key.id() && key.record().elements > 0 && !open.was_tombstone;
    if (digest_of(open.id, open.before.state) == item.mark && !has_deadline_of_others)
        open.cell = {};
}

constexpr size_t kTimeBytes = 8;  // the size of the deadline that precedes the id of a due key

Bytes due_at(int64_t at_ms) {
    BytesBuilder id(kTimeBytes);
    kv::append_big_endian(id, static_cast<uint64_t>(at_ms), kTimeBytes);
    return id.take();
}

Bytes digest_bytes(const Key& key) {
    wire::Writer out(sizeof(uint64_t));
    return out.u64(key.record().digest).take();
}

Report expired_keys(Copy& copy, const Order& order) {
    const Mask mask(order.mask);
    const Bytes end = due_at(copy.context().now_ms + 1);
    Report report;
    size_t seen = 0;
    const auto add = [&](const Bytes& due, const Bytes&) {
        if (due >= end || report.items.size() >= kPageCells || !copy.has_budget()) return false;
        const Bytes id = due.suffix(kTimeBytes);
        copy.spend(++seen % 8 == 0, id.size());
        if (!mask.has(segment_of(id))) return true;
        const Key key(copy, id);
        const Bytes& head = key.record().head.state;
        copy.spend(0, head.size());
        report.items.push_back({id, digest_bytes(key), digest_of(id, head)});
        return true;
    };
    const auto next =
        copy.each_below(Shelf::Due, {}, std::max(order.from, due_at(kFirstDeadlineMs)), add);
    if (next && *next < end) report.stop = Stop::More;
    report.next = next.value_or(Bytes());
    return report;
}

bool has_expired_alike(const Key& key, const Item& expired) {
    return key.is_expired() && digest_of(key.id(), key.record().head.state) == expired.mark;
}

Report agree(Copy& copy, const Order& order) {
    Report report;
    for (const Item& item : order.items) {
        const Key key(copy, key_of(item.id));
        // The digests of all cells must match, or an element that only some replicas have would
        // survive when another replica removes the deadline. Older nodes send no such digest.
        if (has_expired_alike(key, item) && (item.state.empty() || item.state == digest_bytes(key)))
            report.items.push_back(item);
    }
    return report;
}

Report sweep(Copy& copy, const Order& order) {
    Report report;
    for (const Item& item : order.items) {
        if (!copy.has_budget()) return {.stop = Stop::More, .number = report.number};
        Key key(copy, key_of(item.id));
        const bool ends = item.mark ? has_expired_alike(key, item) : key.is_revived();
        const bool is_finished = !ends || key.expire();
        key.finish();
        if (!is_finished) return {.stop = Stop::More, .number = report.number};
        ++report.number;
    }
    if (!order.items.empty()) return report;
    const auto go_on = [&](const Bytes& due, const Bytes&) {
        if (!copy.has_budget()) return false;
        Key key(copy, due.suffix(kTimeBytes));
        key.finish();
        return key.is_built();
    };
    if (copy.each_below(Shelf::Due, due_at(kFirstDeadlineMs - 1), {}, go_on))
        report.stop = Stop::More;
    return report;
}

// Each copy runs a flush itself, and this actor keeps equal copies equal. Drawn epochs are odd.
constexpr uint64_t kFlushEpoch = 2;

Report flush(Copy& copy, const Order& order) {
    std::optional<Bytes> within;
    size_t seen = 0;
    const auto remove = [&](const Bytes& id, const Bytes& value) {
        if (!copy.has_budget()) return false;
        copy.spend(++seen % 8 == 0, value.size());
        if (order.number != kCopyDatabase && order.number != database_of(id)) return true;
        Key key(copy, id);
        if (key.kind() == Kind::None && !key.has_deadline()) return true;
        within = key.remove_all(order.from, false);
        if (!within) {
            Key::Open head = key.open(id);
            key.mark_no_deadline(head, {{}, kFlushEpoch}, {});
            key.save(head);
        }
        key.finish();
        return !within;
    };
    const Bytes first = order.from.empty() ? Bytes() : key_of(order.from);
    const auto next = copy.each_below(Shelf::Keys, {}, first, remove);
    if (!next) return {};
    return {.stop = Stop::More, .next = within.value_or(*next)};
}

Report seal(Copy& copy) {
    copy.head.is_sealed |=
        !copy.each_below(Shelf::Keys, {}, {}, [](const Bytes&, const Bytes&) { return false; });
    return {.stop = copy.head.is_sealed ? Stop::Sealed : Stop::Done};
}

Report evaluate(Copy& copy, const Order& order) {
    if (copy.head.is_sealed && order.verb >= Verb::Write) return {.stop = Stop::Sealed};
    // These requests ignore the work budget: the sender limits their size and would resend them.
    const bool is_whole = order.verb == Verb::Digest || order.verb == Verb::Branches ||
                          order.verb == Verb::Segments || order.verb == Verb::Buckets ||
                          order.verb == Verb::Agree ||
                          (order.verb >= Verb::Merge && order.verb <= Verb::Drop);
    if (!is_whole && !copy.has_budget()) return {.stop = Stop::More, .next = order.from};
    switch (order.verb) {
        case Verb::Read:
        case Verb::Digest:
            return read(copy, order);
        case Verb::Branches:
            return branch_sums(copy, Mask(order.mask));
        case Verb::Segments:
            return segment_sums(copy, Mask(order.mask));
        case Verb::Keys:
            return key_sums(copy, Mask(order.mask), order.from);
        case Verb::Buckets:
            CHECK(order.items.size() == 1, "buckets are of one key");
            return bucket_sums(copy, key_of(order.items.front().id));
        case Verb::Fetch:
            return fetch_cells(copy, order.items, order.from);
        case Verb::Unsynced:
            return unsynced_cells(copy, Mask(order.mask), order.from);
        case Verb::Tombstones:
            return tombstones(copy, Mask(order.mask), order.from, order.number);
        case Verb::Expired:
            return expired_keys(copy, order);
        case Verb::Agree:
            return agree(copy, order);
        case Verb::Write:
            return write(copy, order, commands_of(order));
        case Verb::Merge:
            copy.head.generation = std::max(copy.head.generation, order.generation);
            return change_cells(copy, order, merge);
        case Verb::Confirm:
            return change_cells(copy, order, confirm);
        case Verb::Drop:
            if (order.generation && order.generation < copy.head.generation) return {};
            return change_cells(copy, order, drop);
        case Verb::Sweep:
            return sweep(copy, order);
        case Verb::Flush:
            return flush(copy, order);
        case Verb::Seal:
            return seal(copy);
    }
    CHECK(false, "the verb of an order is known");
}

}  // namespace

uint64_t digest_of(const Bytes& id, const Bytes& state) {
    if (state.empty()) return 0;
    const std::array<uint64_t, 2> both{stable_hash(id.view()), stable_hash(state.view())};
    return stable_hash({reinterpret_cast<const char*>(both.data()), sizeof both}) | 1;
}

kv::Command call_of(Call call, KeyspaceId copy, std::vector<Bytes> orders) {
    return {.op = kv::Op::Call,
            .database = kCopyDatabase,
            .keyspace = copy,
            .number = static_cast<int64_t>(call),
            .keys = {kv::kFacetKey},
            .values = std::move(orders)};
}

Bytes encode(const kv::Command& command) {
    wire::Writer out(64 + (command.values.empty() ? 0 : command.values.back().size()));
    kv::encode(out, command);
    return out.take();
}

Bytes encode(const Reply& reply) {
    wire::Writer out(16 + reply.text.size());
    kv::encode(out, reply);
    return out.take();
}

}  // namespace asterias::ap

namespace asterias::kv {

Reply ring_orders(Run& run) {
    ap::Copy copy(run);
    Reply reports = Reply::list();
    for (const Bytes& bytes : run.c.values) {
        const auto order = ap::decoded<ap::Order>(bytes);
        CHECK(order.verb < ap::Verb::Write || run.c.is_write(), "a call that reads has no writes");
        reports.items.push_back(
            Reply::bulk(members::encode(ap::evaluate(copy, order), bytes.size() + 96)));
    }
    copy.finish();
    return reports;
}

// In an `ap` keyspace the replica answers this command itself. Other modes reach this handler.
Reply siblings(Run&) { return Reply::error(ap::kNoSiblings); }

}  // namespace asterias::kv
