#include "service/cluster/repair/copy_reader.h"

#include "base/backoff.h"
#include "service/cluster/home_shard.h"
#include "service/replica/values/mender.h"

namespace asterias::node {
namespace {

using ScrubStep = ScrubRequest::Step;
using CopyHealth = ScrubReply::Health;

// How long a replica may take to apply the entries up to a log position.
constexpr Duration kReachTime = seconds(2);
constexpr Duration kFirstLook = microseconds(200), kLastLook = milliseconds(10);
constexpr size_t kLostValuesOfSliceMax = 64;  // the slice is read again for each

struct Stop {
    ScrubReply reply;
    std::shared_ptr<port::EngineSnapshot> view{};
};

ScrubReply damaged_copy(std::string_view why) { return {CopyHealth::Damaged, short_reason(why)}; }

// Errors: Unavailable if this node does not hold the requested replica.
Result<ScrubReply> health_of(NodeShard& home, const ScrubRequest& request) {
    const Error elsewhere{Errc::Unavailable, "the node does not hold this replica"};
    if (home.context().closing || home.replicas().changing(request.group))
        return std::unexpected(elsewhere);
    if (const replica::Replica* held = home.replicas().find(request.group)) {
        const replica::Status status = held->status();
        if (status.removed || status.self != request.replica) return std::unexpected(elsewhere);
        if (status.stopped) return damaged_copy(status.stopped_why);
        return status.damage.empty() ? ScrubReply{} : damaged_copy(status.damage);
    }
    for (const replica::Status& unopened : home.status().groups)
        if (unopened.group == request.group) return damaged_copy(unopened.stopped_why);
    return std::unexpected(elsewhere);
}

port::Task<Result<Stop>> stop_at_position(NodeShard& home, ScrubRequest request) {
    port::Clock& clock = home.shard().clock();
    const Instant deadline = clock.now() + kReachTime;
    std::optional<LogIndex> at;
    for (Backoff backoff(kFirstLook, kLastLook);;) {
        auto health = CO_TRY(health_of(home, request));
        // A damaged leader still chooses the log position at which the other replicas compare.
        const bool names_position = request.step == ScrubStep::Freeze;
        replica::Replica* const copy = home.replicas().find(request.group);
        if (request.step == ScrubStep::Look || !copy || copy->status().stopped ||
            (health.health != CopyHealth::Well && !names_position))
            co_return Stop{std::move(health)};
        if (request.step == ScrubStep::Release) {
            copy->release();
            co_return Stop{std::move(health)};
        }
        if (request.step == ScrubStep::Hold) {
            if (copy->status().raft.role == raft::Role::Leader)
                co_return fail(Errc::Unavailable, "the leader has changed");
            health.index = copy->hold({}, clock.now() + kHoldTime);
            co_return Stop{std::move(health)};
        }
        if (!at) at = copy->hold(request.index, deadline);
        health.index = *at;
        const bool passed = copy->status().raft.applied > *at ||
                            (request.step == ScrubStep::Digest && *at != request.index);
        auto view = passed ? nullptr : copy->view_at(*at);
        if (view || passed || clock.now() >= deadline) {
            copy->release();
            if (view) co_return Stop{std::move(health), std::move(view)};
            co_return fail(Errc::Unavailable, passed ? "it has passed the log position"
                                                     : "it is behind the other replicas");
        }
        co_await port::sleep(home.shard(), backoff.next());
    }
}

bool mark_damaged(NodeShard& home, const ScrubRequest& request, const Error& damage) {
    const auto health = health_of(home, request);
    replica::Replica* const copy = home.replicas().find(request.group);
    if (health && copy) copy->note_damage(damage);
    return health && copy;
}

port::Task<replica::Mending> mend_value(NodeShard& home, GroupId group, Error error) {
    replica::Replica* const copy = home.replicas().find(group);
    if (!copy) co_return replica::Mending();
    co_return co_await copy->values().mend(std::move(error));
}

// A digest may have read values from memory, or from a file that was deleted. Lost values are
// reported in another way.
port::Task<bool> stores_all_values(NodeShard& home, GroupId group) {
    const Instant deadline = home.shard().clock().now() + kReachTime;
    for (; !home.context().closing && home.shard().clock().now() < deadline;
         co_await port::sleep(home.shard(), kLastLook)) {
        replica::Replica* const copy = home.replicas().find(group);
        if (!copy || !copy->values().lacks_values() || !copy->values().lost().empty())
            co_return true;
    }
    co_return false;
}

// A false mismatch would discard a good replica, so the snapshot's own log position is checked.
Result<replica::Digest> digest_at(port::EngineSnapshot& view, const ScrubRequest& request,
                                  kv::Facet facet, const replica::StandIns& lost) {
    const auto stored = TRY(view.get(replica::applied_key(request.group).view()));
    const auto applied = stored ? replica::decode_applied(*stored) : replica::Applied{};
    if (!applied || applied->index != request.index)
        return fail(Errc::Conflict, "its engine is at another log position");
    replica::ViewWithStandIns readable(view, lost);
    Result<> checked;
    auto digest =
        replica::digest_of(readable, request.group, request.slice, [&](const auto& record) {
            if (checked) checked = replica::check_row(facet, record);
        });
    TRY(checked);
    return digest;
}

void append_hex(std::string& out, const Bytes& bytes) {
    out += "0x";
    for (const uint8_t byte : bytes.span())
        out.append({"0123456789ABCDEF"[byte >> 4], "0123456789ABCDEF"[byte & 15]});
}

// Writes one line per record, in the format of RocksDB's `ldb dump --hex`.
Result<Bytes> slice_as_text(port::EngineSnapshot& view, const ScrubRequest& request) {
    std::string text;
    TRY(replica::digest_of(view, request.group, request.slice, [&text](const auto& record) {
        append_hex(text, record.key);
        text += " ==> ";
        append_hex(text, record.value);
        text += '\n';
    }));
    return Bytes::copy(text);
}

}  // namespace

Duration time_at_rate(uint64_t bytes, uint64_t rate) {
    return rate ? microseconds(static_cast<int64_t>(bytes * 1'000'000 / rate)) : Duration();
}

CopyReader::CopyReader(ClusterAccess& access, const RepairOptions& options, Registry& registry)
    : access_(access),
      options_(options),
      bytes_read_(registry.counter("asterias_scrub_read_bytes_total",
                                   "Bytes that this node read to compare its replicas.")) {}

port::Task<Result<Bytes>> CopyReader::answer(Bytes payload) {
    const auto request = CO_TRY(decode_scrub_request(payload));
    if (request.cluster != access_.identity().founding.cluster)
        co_return fail(Errc::Unavailable, "a node of another cluster answers at its address");
    auto reply = CO_TRY(co_await serve(request));
    reply.repairs = options_.repairs();
    co_return encode(reply);
}

void CopyReader::forget_old() {
    std::erase_if(visits_, [this](const auto& entry) {
        return access_.closing() || entry.second.until <= access_.now();
    });
}

port::Task<Result<ScrubReply>> CopyReader::serve(ScrubRequest request) {
    forget_old();
    const GroupId group = request.group;
    if (request.step != ScrubStep::Look && request.step != ScrubStep::Keep) {
        Visit& visit = visits_.try_emplace(group, Visit{request.token, {}}).first->second;
        if (visit.token != request.token)
            co_return fail(Errc::Limit, "another comparison holds the replica");
        visit.until = access_.now() + kHoldTime;
        if (request.step == ScrubStep::Digest && visit.view && visit.index == request.index) {
            auto view = std::move(visit.view);
            visits_.erase(group);
            co_return co_await digest(request, std::move(view));
        }
    }
    ScrubRequest at_home = request;
    if (request.step == ScrubStep::Keep) at_home.step = ScrubStep::Look;
    auto stop = co_await on_home_shard<Result<Stop>>(
        access_.first(), group,
        [at_home](NodeShard& home) { return stop_at_position(home, at_home); });
    if (const auto it = visits_.find(group);
        it != visits_.end() && it->second.token == request.token) {
        if (stop && request.step == ScrubStep::Freeze && !access_.closing())
            it->second = {request.token, access_.now() + kHoldTime, stop->reply.index, stop->view};
        if (!stop || request.step == ScrubStep::Digest || request.step == ScrubStep::Release)
            visits_.erase(it);
    }
    if (!stop) co_return std::unexpected(stop.error());
    if (request.step == ScrubStep::Keep) co_return co_await keep(request);
    if (request.step != ScrubStep::Digest || !stop->view) co_return std::move(stop->reply);
    co_return co_await digest(request, std::move(stop->view));
}

port::Task<Result<ScrubReply>> CopyReader::digest(ScrubRequest request,
                                                  std::shared_ptr<port::EngineSnapshot> view) {
    using enum replica::Mending::Kind;
    replica::StandIns lost;  // all replicas have the same, so their digests stay comparable
    std::string_view found;
    const catalogue::Keyspace* const keyspace = access_.catalogue()->of(request.group);
    const kv::Facet facet = keyspace ? keyspace->facet() : kv::Facet::None;
    const bool is_bulk = kv::is_bulk(facet);
    Error error{Errc::Unavailable, "this node is stopping"};
    while (lost.size() <= kLostValuesOfSliceMax && !access_.closing()) {
        auto made = co_await read_view<replica::Digest>(
            access_.first(), request.group, view,
            [request, facet, lost](port::EngineSnapshot& frozen) {
                return digest_at(frozen, request, facet, lost);
            });
        if (made && made->next.empty() && is_bulk && !access_.closing()) {
            const bool is_stored = co_await on_home_shard<bool>(
                access_.first(), request.group, [group = request.group](NodeShard& home) {
                    return stores_all_values(home, group);
                });
            if (!is_stored)
                co_return fail(Errc::Unavailable,
                               "it has not stored all its data again; run asterias why");
        }
        if (made) {
            bytes_read_.add(made->bytes);
            co_return ScrubReply{
                .why = std::string(found), .index = request.index, .digest = std::move(*made)};
        }
        if (std::exchange(error, made.error()).context == made.error().context ||
            error.code != Errc::Unavailable || access_.closing())
            break;
        const auto mending = co_await on_home_shard<replica::Mending>(
            access_.first(), request.group, [group = request.group, error](NodeShard& home) {
                return mend_value(home, group, error);
            });
        if (mending.kind == Impossible) error = replica::as_damage(error);
        if (mending.kind == Impossible || mending.kind == Unknown) break;
        if (mending.kind == Lost) lost[mending.key] = mending.bytes;
        found = lost.empty() ? ScrubReply::kMended : ScrubReply::kLost;
    }
    if (error.code != Errc::Corrupt) co_return fail(Errc::Unavailable, error.context);
    if (request.notes_damage && !access_.closing())
        co_await call_on_home_shard(
            access_.first(), request.group,
            [request, error](NodeShard& home) { return mark_damaged(home, request, error); });
    co_return ScrubReply{CopyHealth::Unreadable, short_reason(error.describe())};
}

port::Task<Result<ScrubReply>> CopyReader::keep(ScrubRequest request) {
    if (request.index.value >= kKeptSlicesMax)
        co_return fail(Errc::InvalidArgument, "so many slices are not kept");
    auto text = CO_TRY(co_await read_view<Bytes>(
        access_.first(), request.group, nullptr,
        [request](port::EngineSnapshot& frozen) { return slice_as_text(frozen, request); }));
    const std::string name =
        std::string(kDifferingPrefix) + to_string(request.group) + "." + to_string(request.index);
    CO_TRY(co_await port::replace_file(access_.shard().disk(), access_.options().directory, name,
                                       std::move(text)));
    co_return ScrubReply{};
}

port::Task<Result<void>> CopyReader::read_whole(GroupId group, uint64_t rate) {
    for (replica::SliceBounds slice{{}, kSliceBytesMax}; !access_.closing();) {
        const Instant began = access_.now();
        auto next = CO_TRY(co_await read_view<Bytes>(access_.first(), group, nullptr,
                                                     [group, slice](port::EngineSnapshot& frozen) {
                                                         return read_through(frozen, group, slice);
                                                     }));
        if (next.empty()) co_return Result<void>{};
        slice.from = std::move(next);
        co_await access_.pause(began + time_at_rate(slice.bytes, rate) - access_.now());
    }
    co_return fail(Errc::Closed, "this node is stopping");
}

}  // namespace asterias::node
