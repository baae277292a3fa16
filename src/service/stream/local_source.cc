#include "service/stream/local_source.h"

#include "core/stream/readers.h"
#include "service/node/shard/node_shard.h"
#include "service/stream/moment_taker.h"
#include "service/stream/replica_reader.h"

namespace asterias::stream {
namespace {

// Longer than the leader waits for a moment.
constexpr Duration kMomentsCallTime = seconds(4), kFreshMomentCallTime = seconds(8);

}  // namespace

class LocalSource::Impl {
public:
    Impl(node::ClusterAccess& cluster, node::CallTable& calls, Registry& registry, Log log)
        : access(cluster), taker(cluster, calls, registry, log), reader(cluster, calls) {}

    NodeId known_leader() const {
        if (taker.believes_to_lead()) return access.self();
        return access.first().router().known_leader_of(kSystemGroup);
    }

    port::Task<Result<Bytes>> ask_leader(std::string_view call, Bytes payload, Duration within) {
        if (access.closing()) co_return node_stops();
        if (!readers_of(*access.catalogue()).any())
            co_return fail(Errc::Unavailable, "this cluster has no schedule and no standby site");
        if (!known_leader()) co_await look_for_leader(access, kSystemGroup);
        const NodeId leader = known_leader();
        if (!leader) co_return fail(Errc::Unavailable, "the keyspace system has no leader");
        auto answer =
            co_await call_node(access, leader, rpc::Lane::Normal, call, std::move(payload), within);
        if (!answer) co_await look_for_leader(access, kSystemGroup);
        co_return answer;
    }

    port::Task<Result<std::vector<Moment>>> ask_moments(MomentsWanted wanted, Duration within) {
        const auto answer = co_await ask_leader(kMomentsCall, encode(wanted), within);
        auto list = CO_TRY(decode_answer<MomentList>(answer));
        if (!list.moments.empty()) reader.note(list.moments.back());
        co_return std::move(list.moments);
    }

    node::ClusterAccess& access;
    MomentTaker taker;
    ReplicaReader reader;
};

LocalSource::LocalSource(node::ClusterAccess& access, node::CallTable& calls, Registry& registry,
                         Log log)
    : impl_(std::make_unique<Impl>(access, calls, registry, log)) {}

LocalSource::~LocalSource() = default;

void LocalSource::start() { impl_->access.scope().spawn("stream.moments", impl_->taker.run()); }

void LocalSource::set_wal_source(WalSource& wal) { impl_->taker.set_wal_source(wal); }

WalSource* LocalSource::wal_source() const { return impl_->taker.wal_source(); }

port::Task<Result<Run>> LocalSource::entries(GroupId group, LogIndex after, size_t bytes) {
    return impl_->reader.entries({group, after, bytes});
}

port::Task<Result<Slice>> LocalSource::slice(GroupId group, KeyRange range, LogIndex at_least) {
    return impl_->reader.slice({group, std::move(range), at_least});
}

port::Task<Result<std::vector<Moment>>> LocalSource::moments(uint64_t after) {
    return impl_->ask_moments({.after = after}, kMomentsCallTime);
}

void LocalSource::release(Reader reader, const std::vector<Position>& positions) {
    impl_->reader.release({reader == Reader::Standby, positions});
}

port::Task<Result<Moment>> LocalSource::fresh_moment() {
    auto asking = impl_->ask_moments({.is_fresh = true}, kFreshMomentCallTime);
    auto fresh = CO_TRY(co_await std::move(asking));
    if (fresh.empty()) co_return fail(Errc::Corrupt, "the leader of system has sent no moment");
    co_return std::move(fresh.back());
}

port::Task<Result<MomentStatus>> LocalSource::moment_status() {
    const auto answer = co_await impl_->ask_leader(kStatusCall, {}, node::ClusterAccess::kAsk);
    co_return decode_answer<MomentStatus>(answer);
}

}  // namespace asterias::stream
