#include "service/cluster/keyspaces/slice.h"

#include <algorithm>

#include "core/catalogue/results.h"
#include "service/cluster/home_shard.h"

namespace asterias::node {
namespace {

constexpr port::ScanLimit kSliceLimit{.entries = 256, .bytes = 256 * 1024};
constexpr port::ScanLimit kResultsSlice{.entries = 2048, .bytes = 256 * 1024};

// The engine and the shard outlive the task. The pairs have the keys of results, also if they were
// read from the tracked ones.
port::Task<Result<Slice>> slice_of_results(port::Engine& engine, port::Shard& shard,
                                           std::shared_ptr<port::EngineSnapshot> view,
                                           SliceOf what) {
    const KeyspaceId keyspace = catalogue::keyspace_of(what.group);
    Bytes prefix = kv::request_key(keyspace, "");
    if (what.part == SliceOf::Part::RecentResults) {
        const Bytes key = catalogue::boundary_key(what.group);
        const auto stored =
            co_await engine.scan_view(shard, view, key, replica::key_behind(key), kSliceLimit);
        if (!stored) co_return std::unexpected(stored.error());
        for (const auto& record : *stored) {
            const auto boundary = catalogue::decode_boundary(record.value);
            if (!boundary) co_return std::unexpected(boundary.error());
            if (std::ranges::binary_search(boundary->tracked, what.name))
                prefix = catalogue::tracked_prefix(keyspace, what.name);
        }
    }
    if (!what.from.empty() && !what.from.view().starts_with(prefix.view()))
        co_return fail(Errc::Conflict, "keyspace " + what.name + " is no longer being created");
    const auto found = co_await engine.scan_view(shard, view, std::max(what.from, prefix),
                                                 kv::after_prefix(prefix), kResultsSlice);
    if (!found) co_return std::unexpected(found.error());
    Slice slice;
    if (kResultsSlice.reached_by(*found)) slice.next = replica::key_behind(found->back().key);
    for (const auto& [key, value] : *found)
        if (catalogue::may_concern(what.name, value))
            slice.pairs.push_back(
                {kv::request_key(keyspace, key.view().substr(prefix.size())), value});
    co_return slice;
}

// What is asked for does not change any more behind that index, so that any replica may say it: as
// of this moment, in which it is here. By the time an engine gets round to a scan the replica may
// be removed, and its state deleted; what is missing then would be taken for all that there is.
port::Task<Result<Slice>> slice_here(NodeShard& home, SliceOf what) {
    const ShardContext& context = home.context();
    replica::Replica* const held = home.replicas().find(what.group);
    const Error elsewhere{Errc::Unavailable, "node " + to_string(context.identity.node) +
                                                 " has no state of group " + to_string(what.group) +
                                                 " as of entry " + to_string(what.index)};
    if (!held) co_return std::unexpected(elsewhere);
    if (held->in_engine() < what.index && !context.closing && !home.replicas().changing(what.group))
        held->write_to_engine();
    const auto status = held->status();
    const raft::Member* self = status.raft.membership.find(status.self);
    if (status.stopped || !self || self->witness || status.in_engine < what.index)
        co_return std::unexpected(elsewhere);
    const KeyspaceId keyspace = catalogue::keyspace_of(what.group);
    const std::shared_ptr<port::EngineSnapshot> view = context.engine.snapshot();
    if (what.part != SliceOf::Part::Keys)
        co_return co_await slice_of_results(context.engine, context.shard, view, std::move(what));
    Slice slice;
    if (!what.collection.empty()) {
        // Behind a data key that may be of any length.
        const std::string_view id =
            what.collection.view().substr(what.collection.size() - kv::kCollectionIdBytes);
        for (const auto space : {kv::Space::Counts, kv::Space::Elements, kv::Space::Order}) {
            const Bytes prefix = kv::element_prefix(space, what.collection, id);
            const Bytes behind = kv::after_prefix(prefix);
            if (what.from >= behind) continue;
            auto found = co_await context.engine.scan_view(
                context.shard, view, std::max(what.from, prefix), behind, kSliceLimit);
            if (!found) co_return std::unexpected(found.error());
            const bool more = kSliceLimit.reached_by(*found);
            if (more) slice.next = replica::key_behind(found->back().key);
            std::ranges::move(*found, std::back_inserter(slice.pairs));
            if (more) break;
        }
        co_return slice;
    }
    const Bytes end = kv::after_prefix(kv::data_prefix(keyspace));
    const bool all = what.name.empty();
    const auto from =
        all ? (what.from.empty() ? kv::data_prefix(keyspace) : replica::key_behind(what.from))
            : catalogue::seek(keyspace, what.name, what.from);
    if (!from) co_return slice;
    auto found = co_await context.engine.scan_view(context.shard, view, *from, end, kSliceLimit);
    if (!found) co_return std::unexpected(found.error());
    // The walk goes on behind the last key of the name, or where the first that is none leads it.
    for (auto& pair : *found) {
        slice.next = pair.key;
        if (!all && !catalogue::is_of(keyspace, what.name, pair.key)) break;
        slice.pairs.push_back(std::move(pair));
    }
    co_return slice;
}

}  // namespace

port::Task<Result<Slice>> read_local_slice(NodeShard& shard, SliceOf what) {
    const GroupId group = what.group;
    return on_home_shard<Result<Slice>>(
        shard, group, [what = std::move(what)](NodeShard& home) { return slice_here(home, what); });
}

}  // namespace asterias::node
