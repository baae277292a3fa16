#include "sim/world/topics/epoch_member.h"

namespace asterias::sim {
namespace {

constexpr const char* kEpochGroup = "owners";
// A classic round must end before the client takes its silent connection for broken.
constexpr int32_t kOwnerSessionMs = 1500, kOwnerRebalanceMs = 1000;
constexpr size_t kLostLeasesKept = 4;

Bytes classic_subscription() {
    return kafka::Writer().i16(0).count(1).text(kSimTopic).i32(0).take();
}

Bytes classic_assignment(const std::vector<int32_t>& partitions) {
    kafka::Writer out;
    out.i16(0).count(1).text(kSimTopic).count(partitions.size());
    for (const int32_t partition : partitions)
        out.i32(partition);
    return out.i32(0).take();
}

std::set<int32_t> partitions_in_assignment(const Bytes& assignment) {
    std::set<int32_t> partitions;
    kafka::Reader in(assignment);
    in.i16();
    for (size_t topics = in.count(); topics > 0; --topics) {
        in.text();
        for (size_t left = in.count(); left > 0; --left)
            partitions.insert(in.i32());
    }
    return partitions;
}

}  // namespace

void EpochMember::configure() {
    constexpr int8_t kGroupType = 32;
    kafka::incremental_alter_configs::Request request;
    request.resources = {{kGroupType,
                          kEpochGroup,
                          {{"consumer.session.timeout.ms", 0, std::to_string(kOwnerSessionMs)},
                           {"consumer.heartbeat.interval.ms", 0, "100"}}}};
    ask(1, std::move(request), [this](const auto& response) {
        books_.has_group_settings |=
            succeeds(response.resources.at(0).code, "IncrementalAlterConfigs");
    });
}

void EpochMember::give_up_surplus() {
    std::erase_if(owned_, [this](const auto& one) {
        if (assigned_.contains(one.first)) return false;
        books_.ownership.release(one.second.claim);
        lost_.push_back(one.second);
        if (lost_.size() > kLostLeasesKept) lost_.pop_front();
        return must_report_ = true;
    });
}

void EpochMember::start_over() {
    assigned_.clear();
    give_up_surplus();
    is_classic_ = !books_.seen.stopping && prng_.chance(0.3);
    uses_pattern_ = prng_.chance(0.3);
    assignor_ = prng_.chance(0.3) ? "range" : "";
    id_ = is_classic_ ? "" : "m" + std::to_string(books_.ownership.tick());
    epoch_ = doubted_epoch_ = 0;
    next_ = Next::Join;
}

// A join that arrives late says that the member owns nothing, so its ID is not used again. A late
// heartbeat can say so of a partition that the member receives in the same epoch. The protocol
// cannot tell that from giving the partition up, so such a claim is not judged.
void EpochMember::doubt() {
    if (next_ == Next::Join) next_ = Next::Begin;
    if (!is_classic_) doubted_epoch_ = epoch_;
    must_report_ = true;
}

bool EpochMember::stays(Code code, std::string_view what) {
    is_unanswered_ = false;
    if (code == Code::UnknownMemberId || code == Code::FencedMemberEpoch) {
        start_over();
    } else if (is_classic_ &&
               (code == Code::RebalanceInProgress || code == Code::IllegalGeneration)) {
        next_ = Next::Join;
    } else if (!succeeds(code, what)) {
        doubt();
    }
    return code == Code::None;
}

void EpochMember::confirm(Ownership::Tick asked_at) {
    for (const auto& [partition, lease] : owned_)
        if (auto breach = books_.ownership.heartbeat(lease.claim, asked_at))
            breaches_.push_back(std::move(*breach));
}

void EpochMember::accept(std::set<int32_t> assigned, Ownership::Tick asked_at) {
    assigned_ = std::move(assigned);
    for (const int32_t partition : assigned_) {
        if (!owned_.contains(partition)) {
            const size_t claim =
                books_.ownership.grant(id_, partition, asked_at, epoch_ != doubted_epoch_);
            owned_[partition] = {claim, partition, id_};
            must_report_ = true;
            ++books_.sites[is_classic_ ? "topics.classic_claims" : "topics.claims"];
        }
        owned_[partition].epoch = epoch_;
    }
}

void EpochMember::beat() {
    kafka::consumer_group_heartbeat::Request request{kEpochGroup, id_, epoch_};
    const bool reports = std::exchange(must_report_, false) || epoch_ == 0;
    if (reports) request.owned.emplace();
    if (reports && !owned_.empty()) {
        std::vector<int32_t>& indexes = request.owned->emplace_back(topic_id_).partitions;
        for (const auto& [partition, lease] : owned_)
            indexes.push_back(partition);
    }
    if (epoch_ == 0) {
        request.rebalance_ms = kOwnerRebalanceMs;
        request.assignor = assignor_;
        if (uses_pattern_)
            request.pattern = "ev.*s";
        else
            request.topics.emplace().emplace_back(kSimTopic);
    }
    is_unanswered_ = true;
    ask(1, std::move(request), [this, asked_at = books_.ownership.tick()](const auto& response) {
        if (!stays(response.code, "ConsumerGroupHeartbeat")) return;
        confirm(asked_at);
        next_ = Next::Beat;
        epoch_ = response.member_epoch;
        if (!response.assignment) return;
        std::set<int32_t> assigned;
        for (const auto& [id, indexes] : response.assignment->topics) {
            topic_id_ = id;
            assigned.insert(indexes.begin(), indexes.end());
        }
        accept(std::move(assigned), asked_at);
    });
}

void EpochMember::join_classic() {
    assigned_.clear();
    give_up_surplus();
    is_unanswered_ = true;
    kafka::join_group::Request request{kEpochGroup, kOwnerSessionMs, kOwnerRebalanceMs, id_};
    request.protocol_type = "consumer";
    request.protocols = {{"turns", classic_subscription()}};
    ask(9, std::move(request), [this](kafka::join_group::Response joined) {
        const bool must_repeat = joined.code == Code::MemberIdRequired;
        if (!stays(must_repeat ? Code::None : joined.code, "JoinGroup")) return;
        id_ = std::move(joined.member);
        if (must_repeat) return;
        epoch_ = joined.generation;
        followers_ = std::move(joined.members);
        next_ = Next::Sync;
    });
}

void EpochMember::sync_classic() {
    kafka::sync_group::Request request{kEpochGroup, epoch_, id_};
    for (size_t member = 0; member < followers_.size(); ++member) {
        std::vector<int32_t> share;
        for (int32_t partition = 0; partition < books_.partitions; ++partition)
            if (static_cast<size_t>(partition + epoch_) % followers_.size() == member)
                share.push_back(partition);
        request.shares.push_back({followers_[member].id, classic_assignment(share)});
    }
    ask(5, std::move(request), [this, asked_at = books_.ownership.tick()](const auto& response) {
        if (!stays(response.code, "SyncGroup")) return;
        next_ = Next::Beat;
        accept(partitions_in_assignment(response.assignment), asked_at);
    });
}

void EpochMember::beat_classic() {
    ask(4, kafka::heartbeat::Request{kEpochGroup, epoch_, id_},
        [this, asked_at = books_.ownership.tick()](const auto& response) {
            if (stays(response.code, "Heartbeat")) confirm(asked_at);
        });
}

void EpochMember::commit() {
    std::vector<Lease> leases(lost_.begin(), lost_.end());
    for (const auto& [partition, lease] : owned_)
        leases.push_back(lease);
    if (leases.empty()) return;
    const Lease& lease = leases[prng_.below(leases.size())];
    kafka::offset_commit::Request request{kEpochGroup, lease.epoch, lease.member};
    request.topics = {{std::string(kSimTopic), {}, {{lease.partition, 0}}}};
    ask(9, std::move(request),
        [this, claim = lease.claim, asked_at = books_.ownership.tick()](const auto& response) {
            const Code code = code_of(response);
            if (code == Code::StaleMemberEpoch) ++books_.sites["topics.stale_commits"];
            if (!succeeds(code, "OffsetCommit",
                          {Code::StaleMemberEpoch, Code::UnknownMemberId, Code::IllegalGeneration,
                           Code::RebalanceInProgress}))
                return;
            if (auto breach = books_.ownership.commit(claim, asked_at))
                breaches_.push_back(std::move(*breach));
        });
}

void EpochMember::leave() {
    const auto take = [this](const auto& response) {
        succeeds(response.code, "leaving", {Code::UnknownMemberId});
    };
    if (is_classic_)
        ask(2, kafka::leave_group::Request{kEpochGroup, id_}, take);
    else
        ask(1, kafka::consumer_group_heartbeat::Request{kEpochGroup, id_, -1}, take);
    start_over();
}

// When the faults end, classic members leave, because their leader does not watch the topic grow.
void EpochMember::work() {
    if (!books_.has_group_settings) return configure();
    const bool is_calm = books_.seen.stopping;
    if (is_calm && !books_.calm_since) books_.calm_since = books_.ownership.tick();
    if (std::exchange(is_unanswered_, false)) doubt();
    if (next_ == Next::Begin) start_over();
    if (next_ == Next::Join) return is_classic_ ? join_classic() : beat();
    if (next_ == Next::Sync) return sync_classic();
    if (is_calm ? is_classic_ : prng_.chance(0.01)) return leave();
    if (prng_.chance(0.1)) give_up_surplus();
    if (prng_.chance(0.3)) return is_classic_ ? beat_classic() : beat();
    if (!is_calm && prng_.chance(0.2)) commit();
}

}  // namespace asterias::sim
