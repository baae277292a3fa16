#include "sim/world/talkers/holder.h"

#include <algorithm>

#include "core/recovery/record.h"
#include "core/store/fence.h"
#include "wire/errors/kinds.h"

namespace asterias::sim {
namespace {

constexpr Duration kHolderLease = milliseconds(800);
constexpr double kPauses = 0.25;  // the probability that a lock holder pauses

size_t recoveries_in(const catalogue::Catalogue& known) {
    return recovery::record_of(known).incarnations.size();
}

// Returns the keyspace that holds the key, or 0 while the key moves between groups.
KeyspaceId home_of(const catalogue::Catalogue& known, std::string_view key) {
    for (const catalogue::Keyspace& k : known.keyspaces)
        if (!k.is_of_facet() && k.holds() && known.belongs_to(k.id, key)) return k.id;
    return {};
}

}  // namespace

void LockHolder::ask(Asked what, const std::string& words) {
    asked_ = what;
    asked_at_ = seen_.now();
    asked_in_ = all_.catalogue();
    say(words + "\r\n");
}

// The two lists of a transaction may lie in different groups.
void LockHolder::write() {
    const auto any_list = [this] { return all_.lists[prng_.below(all_.lists.size())]; };
    const std::string fence = "ASTERIAS.FENCE the-lock " + token_;
    used_on_ = any_list();
    if (prng_.chance(0.15)) return ask(Asked::Write, fence + " LLEN " + used_on_);
    if (prng_.chance(0.6)) return ask(Asked::Write, fence + " RPUSH " + used_on_ + " " + token_);
    ask(Asked::Write, "MULTI\r\n" + fence + "\r\nRPUSH " + used_on_ + " " + token_ + "\r\nRPUSH " +
                          any_list() + " " + token_ + "\r\nEXEC");
}

// Keys never return to a group, so two keys that share a group before and after the write also
// shared it during the write. The measuring command carries no fencing token.
void LockHolder::measure_neighbour() {
    const KeyspaceId home = home_of(*asked_in_, used_on_);
    const auto now = all_.catalogue();
    const auto is_there = [&](const std::string& key) {
        return home_of(*asked_in_, key) == home && home_of(*now, key) == home;
    };
    if (!home || !is_there(used_on_)) return;
    std::vector<std::string> neighbours;
    std::ranges::copy_if(all_.lists, std::back_inserter(neighbours), is_there);
    measured_ = neighbours[prng_.below(neighbours.size())];
    ask(Asked::Measure, "LLEN " + measured_);
}

void LockHolder::take_write() {
    ++all_.written;
    if (recovered_at_token_ < recoveries_in(*asked_in_))
        breaches_.push_back("the token " + token_ + " is accepted after a recovery");
    measure_neighbour();
}

void LockHolder::take_renewal() {
    renewed_at_ = asked_at_;
    if (recovered_at_grant_ < recoveries_in(*asked_in_))
        breaches_.push_back("lease " + lease_ + " is renewed after a recovery");
}

void LockHolder::step() {
    if (asked_ != Asked::Nothing || is_done()) return;
    if (seen_.stopping) return ask(Asked::Read, "LRANGE " + all_.lists[lists_read_] + " 0 -1");
    if (lease_.empty())
        return ask(Asked::Grant, "LEASE.GRANT " + std::to_string(kHolderLease / milliseconds(1)));
    if (!is_paused_ && seen_.now() - renewed_at_ > kHolderLease / 3)
        return ask(Asked::Renew, "LEASE.RENEW " + lease_);
    if (token_.empty())
        return ask(Asked::Acquire, "LOCK.ACQUIRE the-lock " + lease_ + " WAIT 200 STAY");
    if (writes_left_ > 0) {
        --writes_left_;
        return write();
    }
    // The release may be lost, so the next acquisition may return the same token.
    token_.clear();
    ask(Asked::Release, "LOCK.RELEASE the-lock " + lease_);
    if (std::exchange(is_paused_, false)) lease_.clear();
}

void LockHolder::take_token(const std::string& token) {
    token_ = token;
    recovered_at_token_ = recoveries_in(*all_.catalogue());
    is_paused_ = prng_.chance(kPauses);
    writes_left_ = is_paused_ ? 120 : prng_.between(1, 4);
    if (all_.leases.try_emplace(token, lease_).first->second != lease_)
        breaches_.push_back("two leases hold a lock with the token " + token);
}

void LockHolder::take_error(Asked asked, std::string_view error) {
    if (errors::is(error, errors::Fenced)) {
        ++(error == kv::kEarlierEra ? all_.fenced_by_era : all_.fenced);
        // The client keeps writing, because groups that have not seen a newer token may accept it.
        writes_left_ = std::min<uint64_t>(writes_left_, 40);
    } else if (errors::is(error, errors::NoLease) && asked != Asked::Release) {
        const bool is_recovered = recovered_before_grant_ < recoveries_in(*all_.catalogue());
        if (seen_.now() - renewed_at_ < kHolderLease / 10 * 9 && !is_recovered)
            breaches_.push_back("lease " + lease_ + " has ended before its time");
        // The holder keeps using its token, like a program that has not noticed the expiry.
        if (!token_.empty() && !std::exchange(is_paused_, true)) {
            writes_left_ = 10;
            return;
        }
        is_paused_ = false;
        lease_.clear();
        token_.clear();
    } else if (!errors::is(error, errors::TryAgain, errors::ClusterDown, errors::Unknown,
                           errors::NoClaim)) {
        breaches_.push_back("the holder of a lock receives " + std::string(error));
    }
}

void LockHolder::judge_list(const resp::Value& list) {
    const std::string& name = all_.lists[lists_read_];
    for (const Holdings::Seal& seal : all_.seals[name]) {
        const auto later = std::span(list.items).subspan(std::min(seal.length, list.items.size()));
        const auto lower = std::ranges::find_if(
            later, [&seal](const resp::Value& one) { return one.text.view() < seal.token; });
        if (lower == later.end()) continue;
        breaches_.push_back(name + " was changed with the token " + lower->text.str() + " after " +
                            seal.token + " was used on " + seal.used_on + " in the same group");
        break;
    }
    for (size_t i = 1; i < list.items.size(); ++i) {
        if (list.items[i - 1].text <= list.items[i].text) continue;
        breaches_.push_back(name + " was changed with the token " + list.items[i].text.str() +
                            " behind " + list.items[i - 1].text.str());
        break;
    }
    ++lists_read_;
}

void LockHolder::take(const resp::Value& reply) {
    if (reply.kind == resp::ValueKind::Simple) return;  // MULTI, or a queued command
    const Asked asked = std::exchange(asked_, Asked::Nothing);
    if (reply.is_error()) return take_error(asked, reply.text.view());
    if (asked == Asked::Grant) {
        lease_ = reply.text.str();
        renewed_at_ = asked_at_;
        recovered_before_grant_ = recoveries_in(*asked_in_);
        recovered_at_grant_ = recoveries_in(*all_.catalogue());
    }
    if (asked == Asked::Renew) take_renewal();
    if (asked == Asked::Acquire && !reply.is_null()) take_token(reply.text.str());
    if (asked == Asked::Write) take_write();
    if (asked == Asked::Measure)
        all_.seals[measured_].push_back({token_, used_on_, static_cast<size_t>(reply.integer)});
    if (asked == Asked::Read) judge_list(reply);
}

}  // namespace asterias::sim
