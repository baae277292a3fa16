#include "service/replica/cleanup/leases.h"

#include "base/mutant.h"
#include "service/execute/execute.h"

namespace asterias::replica {
namespace {

constexpr port::ScanLimit kTimersStep{.entries = 2048, .bytes = 256 * 1024};
constexpr Duration kRevokeAgain = seconds(1);
constexpr Duration kRestMost = seconds(1);  // the tick interval while no lease is about to expire
constexpr size_t kLooksPerTick = 2048;
constexpr int64_t kByLeader = -1;  // marks the leader's own revocation in Command::number2

Bytes lease_id_in(const Bytes& key) { return Bytes::copy(key.view().substr(kv::kDataPrefixBytes)); }

}  // namespace

void Leases::follow_catalogue() {
    const auto known = group_.parts.host.known_catalogue();
    if (!known || std::exchange(generation_, known->generation) == known->generation) return;
    const catalogue::Keyspace* own = known->find(group_.keyspace);
    if (own && own->is_of_facet() && std::exchange(facet_, own->facet()) == kv::Facet::None)
        noted_behind_ = group_.core->last_index();
    if (std::exchange(era_, catalogue::era_of(*known)) == era_) return;
    for (auto& [id, lease] : leases_)
        if (is_of_earlier_era(lease)) look_at(id, lease, lease.deadline = now());
}

bool Leases::is_of_earlier_era(const Timed& lease) const {
    return lease.timer.era && lease.timer.era < era_;
}

void Leases::look_at(const Bytes& id, Timed& lease, Instant when) {
    looks_.erase({lease.next_look, id});
    looks_.emplace(lease.next_look = when, id);
}

// Restarts the timer. The time left is stored at 2/5 of the TTL, after a client's usual renewal.
void Leases::start_anew(const Bytes& id, Timed& lease) {
    const Instant now = this->now();
    const Duration whole = milliseconds(lease.timer.ttl_ms);
    lease.deadline = now + (lease.timer.left_ms ? milliseconds(lease.timer.left_ms) : whole);
    if (is_of_earlier_era(lease)) lease.deadline = now;
    const bool is_long = lease.timer.ttl_ms > kv::kShortLeaseMs;
    look_at(id, lease, std::min(lease.deadline, now + (is_long ? whole / 5 * 2 : whole)));
}

Leases::Timed* Leases::begin(const Bytes& id, const kv::Record& record) {
    const auto timer = kv::decode_lease_timer(record.value);
    if (!timer) return nullptr;
    const auto [at, is_new] = leases_.try_emplace(id);
    timed_.add(is_new);
    at->second.timer = *timer;
    if (is_new || !timer->left_ms) start_anew(at->first, at->second);
    return &at->second;
}

void Leases::forget(const Bytes& id) {
    if (reading_ != Reading::Done) ended_.insert(id);
    const auto found = leases_.find(id);
    if (found == leases_.end()) return;
    expired_.add(found->second.deadline <= now());
    looks_.erase({found->second.next_look, id});
    leases_.erase(found);
    timed_.add(-1);
}

void Leases::forget_all() {
    timed_.add(-std::ssize(leases_));
    leases_.clear();
    looks_.clear();
    ended_.clear();
    ++lead_;
}

void Leases::note_in_facet(const kv::Write& write) {
    if (!write.until.empty()) {
        const Bytes first = kv::database_prefix(group_.keyspace, kv::kLeaseDatabase);
        if (first < write.key || write.until <= first) return;
        forget_all();
        reading_ = Reading::Done;
    } else if (kv::database_of(write.key) == kv::kLeaseDatabase) {
        if (const auto record = kv::decode_record(write.record))
            begin(lease_id_in(write.key), *record);
        else
            forget(lease_id_in(write.key));
    }
}

kv::Evaluation Leases::evaluate(const kv::Command& command, const kv::Record* stored,
                                const kv::Context& context) {
    if (facet_ == kv::Facet::None) return {kv::Reply::error(execute::kKeyspaceChanged), {}};
    if (!stored) return {};
    const Bytes& id = command.keys[0];
    const auto known = leases_.find(id);
    Timed* lease = known == leases_.end() ? begin(Bytes::copy(id.view()), *stored) : &known->second;
    if (!lease || lease->deadline <= now()) return {};
    const auto step = static_cast<kv::LeaseStep>(command.number);
    kv::LeaseTimer timer = lease->timer;
    int64_t left_ms = std::chrono::ceil<milliseconds>(lease->deadline - now()).count();
    if (step == kv::LeaseStep::Note && left_ms < timer.ttl_ms) timer.left_ms = left_ms;
    if (step == kv::LeaseStep::Renew) {
        left_ms = timer.ttl_ms;
        // If a remaining time was stored, the write below restarts the timer instead.
        if (!std::exchange(timer.left_ms, 0) && !MUTANT(replica_renewal_forgotten))
            start_anew(leases_.find(id)->first, *lease);
    }
    kv::Evaluation evaluation{kv::Reply::list(), {}};
    evaluation.reply.items = {kv::Reply::number(left_ms), kv::Reply::number(timer.ttl_ms)};
    if (timer == lease->timer) return evaluation;
    const kv::Record record{
        .commit_time = context.commit_time, .version = context.revision, .value = encode(timer)};
    evaluation.writes.push_back(
        {kv::data_key(group_.keyspace, kv::kLeaseDatabase, id.view()), kv::encode(record)});
    return evaluation;
}

kv::Command Leases::revocation(const Bytes& id) const {
    kv::Command call = kv::timer_command(facet_, id);
    call.number2 = kByLeader;
    return call;
}

bool Leases::is_outdated(const kv::Command& command) const {
    if (facet_ == kv::Facet::None || command.op != kv::Op::Call || command.number2 != kByLeader ||
        command.number != kv::timer_call_of(facet_) || command.values.empty())
        return false;
    const auto found = leases_.find(command.values[0]);
    return found == leases_.end() || found->second.deadline > clock_.last();
}

void Leases::tick() {
    follow_catalogue();
    if (facet_ == kv::Facet::None) return;
    if (reading_ == Reading::Waits && applier_.in_engine() >= noted_behind_) {
        reading_ = Reading::Runs;
        group_.scope.spawn("replica.leases", read_timers(lead_));
    }
    const Instant now = this->now();
    // The clock detects a pause of the process only if the pause is longer than its interval.
    const bool is_calm = looks_.empty() || looks_.begin()->first > now + 2 * kRestMost;
    clock_.set_interval(is_calm ? kRestMost : Duration::zero());
    for (size_t n = 0; n < kLooksPerTick && !looks_.empty() && looks_.begin()->first <= now; ++n) {
        const Bytes id = looks_.begin()->second;
        Timed& lease = leases_.at(id);
        const bool is_up = lease.deadline <= now;
        if (!queue_.add_own(is_up ? revocation(id)
                                  : kv::lease_command(facet_, kv::LeaseStep::Note, id)))
            return;
        look_at(id, lease,
                is_up ? now + kRevokeAgain
                      : std::min(lease.deadline, now + milliseconds(lease.timer.ttl_ms / 3)));
    }
}

void Leases::suspend() {
    follow_catalogue();
    forget_all();
    reading_ = Reading::Waits;
    noted_behind_ = group_.core->last_index();
}

port::Task<> Leases::read_timers(uint64_t lead) {
    Bytes from = kv::database_prefix(group_.keyspace, kv::kLeaseDatabase);
    const Bytes end = kv::after_prefix(from);
    for (bool has_more = true; has_more;) {
        const auto found =
            co_await group_.parts.engine.scan(group_.parts.shard, from, end, kTimersStep);
        if (lead != lead_ || group_.stopped() || group_.scope.stop_requested()) co_return;
        if (!found) {
            reading_ = Reading::Waits;
            co_return group_.note_damage("the engine cannot read its leases", found.error());
        }
        for (const auto& [key, value] : *found) {
            const Bytes id = lease_id_in(key);
            const auto record = kv::decode_record(value);
            if (record && !leases_.contains(id) && !ended_.contains(id)) begin(id, *record);
        }
        has_more = kTimersStep.reached_by(*found);
        if (has_more) from = kv::next_key(found->back().key);
    }
    reading_ = Reading::Done;
    ended_.clear();
}

bool Leases::may_rest(Duration time) const {
    if (facet_ == kv::Facet::None) return true;
    return reading_ == Reading::Done && (looks_.empty() || time <= clock_.interval());
}

void Leases::lose() {
    forget_all();
    facet_ = kv::Facet::None;
    generation_ = 0;
    reading_ = Reading::Waits;
}

}  // namespace asterias::replica
