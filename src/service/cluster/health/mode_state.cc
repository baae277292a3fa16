#include "service/cluster/health/mode_state.h"

#include "core/catalogue/rings.h"
#include "service/ap/all_keys.h"
#include "service/cluster/calls.h"
#include "service/cluster/health/modes.h"
#include "service/cluster/home_shard.h"
#include "wire/members.h"

namespace asterias::node {
namespace {

using admin::ModeState;

constexpr Duration kModesAnswerTime = seconds(1);

std::string standing_of(const catalogue::Catalogue& known, const catalogue::RingCopy& copy) {
    constexpr const char* kStandings[] = {"member", "joining", "leaving", "left"};
    return is_lost(known, copy) ? "lost" : kStandings[static_cast<size_t>(copy.standing)];
}

void add_lag(ModeState& state, uint64_t writes, uint64_t millis) {
    state.lag_writes = state.lag_writes.value_or(0) + writes;
    state.lag_ms = std::max(state.lag_ms.value_or(0), millis);
}

void add_report(ModeState& state, const ModeState& told) {
    for (const ModeState::Copy& copy : told.ring) {
        const auto known = std::ranges::find(state.ring, copy.group, &ModeState::Copy::group);
        if (known == state.ring.end()) continue;
        std::string standing = std::move(known->standing);
        *known = copy;
        known->standing = std::move(standing);
    }
    if (told.lag_writes) add_lag(state, *told.lag_writes, told.lag_ms.value_or(0));
    state.failovers.insert(state.failovers.end(), told.failovers.begin(), told.failovers.end());
}

}  // namespace

port::Task<Result<Bytes>> answer_modes(ClusterAccess& access, const Surveyor& surveyor,
                                       Bytes payload) {
    wire::Reader in(payload);
    const KeyspaceId owner(in.varint());
    if (!in.ok()) co_return fail(Errc::Corrupt, "question for modes");
    const auto shards = co_await access.status();
    auto rings = co_await ring_states(access.first());
    const CataloguePtr known = access.catalogue();
    const catalogue::Keyspace* k = known->find(owner);
    if (!k) co_return fail(Errc::NotFound, "this node does not know the keyspace");
    ModeState own;
    for (const catalogue::RingCopy& copy : k->ring.copies) {
        const replica::Status* held = status_of(shards, copy.group());
        if (!held || held->stopped) continue;
        const auto measured = surveyor.measured().find(copy.group());
        const ap::CopyState& state = rings[copy.group()];
        own.ring.push_back({.node = copy.node.value,
                            .group = copy.group().value,
                            .answers = true,
                            .bytes = held->bytes.value_or(
                                measured == surveyor.measured().end() ? 0 : measured->second.bytes),
                            .unsynced_writes = state.unsynced,
                            .keeps_hints = state.keeps_hints,
                            .is_equal = state.unequal == 0});
    }
    for (const catalogue::Keyspace* part : known->holders_of(k->owner_or_self())) {
        const replica::Status* held = status_of(shards, part->group());
        if (!held || k->settings.mode != dial::Mode::Async) continue;
        if (held->raft.role == raft::Role::Leader)
            add_lag(own, held->lag_writes, static_cast<uint64_t>(held->lag / milliseconds(1)));
        if (held->failover)
            own.failovers.push_back((part->owner ? "in " + part->name + ", " : "") +
                                    describe(*held->failover, access.wall()));
    }
    co_return Bytes::copy(to_json(own).text());
}

port::Task<std::optional<ModeState>> read_mode_state(ClusterAccess& access,
                                                     const catalogue::Catalogue& known,
                                                     KeyspaceId owner) {
    const catalogue::Keyspace& k = *known.find(owner);
    if (k.settings.mode != dial::Mode::Ap && k.settings.mode != dial::Mode::Async)
        co_return std::nullopt;
    ModeState state;
    for (const catalogue::RingCopy& copy : k.ring.copies)
        state.ring.push_back({copy.node.value, copy.group().value, standing_of(known, copy)});
    const auto answers =
        co_await access.call_reachable(kModes, members::encode(owner), kModesAnswerTime);
    for (const auto& [node, answer] : answers)
        add_report(state, admin::from_text<ModeState>(answer.view()));
    co_return state;
}

port::Task<std::optional<uint64_t>> count_ring_keys(ClusterAccess& access, KeyspaceId owner) {
    ap::ViewPtr view = access.first().rings().view_of(owner);
    if (!view) co_return std::nullopt;
    kv::Command count{.op = kv::Op::Count, .number = 1};
    count.generation = access.catalogue()->generation;
    const kv::Reply figures =
        co_await ap::run_on_all_keys(access.first().rings().links(), std::move(view),
                                     std::move(count), access.now() + kModesAnswerTime);
    if (figures.kind == kv::Reply::Kind::Error) co_return std::nullopt;
    uint64_t keys = 0;
    // The reply has three items per database: its number, its key count, and its expiring keys.
    for (size_t i = 1; i < figures.items.size(); i += 3)
        keys += static_cast<uint64_t>(figures.items[i].integer);
    co_return keys;
}

}  // namespace asterias::node
