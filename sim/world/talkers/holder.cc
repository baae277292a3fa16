#include "sim/world/talkers/holder.h"

namespace asterias::sim {
namespace {

constexpr Duration kHolderLease = milliseconds(800);
constexpr double kPauses = 0.25;  // of the holders

}  // namespace

void LockHolder::ask(Asked what, const std::string& words) {
    asked_ = what;
    asked_at_ = seen_.now();
    say(words + "\r\n");
}

// The two lists of a transaction may lie in different groups.
void LockHolder::write() {
    const auto any_list = [this] { return all_.lists[prng_.below(all_.lists.size())]; };
    const std::string fence = "ASTERIAS.FENCE the-lock " + token_;
    if (prng_.chance(0.6)) return ask(Asked::Write, fence + " RPUSH " + any_list() + " " + token_);
    ask(Asked::Write, "MULTI\r\n" + fence + "\r\nRPUSH " + any_list() + " " + token_ +
                          "\r\nRPUSH " + any_list() + " " + token_ + "\r\nEXEC");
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
    // The release may be lost, so the same token may come again.
    token_.clear();
    ask(Asked::Release, "LOCK.RELEASE the-lock " + lease_);
    if (std::exchange(is_paused_, false)) lease_.clear();
}

void LockHolder::take_token(const std::string& token) {
    token_ = token;
    is_paused_ = prng_.chance(kPauses);
    writes_left_ = is_paused_ ? 120 : prng_.between(1, 4);
    if (all_.leases.try_emplace(token, lease_).first->second != lease_)
        breaches_.push_back("two leases hold a lock with the token " + token);
}

void LockHolder::take_error(Asked asked, std::string_view error) {
    if (error.starts_with("FENCED")) {
        ++all_.fenced;
        // It tries other lists for a while, which may lie in new groups.
        writes_left_ = std::min<uint64_t>(writes_left_, 40);
    } else if (error.starts_with("NOLEASE") && asked != Asked::Release) {
        if (seen_.now() - renewed_at_ < kHolderLease / 10 * 9)
            breaches_.push_back("lease " + lease_ + " has ended before its time");
        lease_.clear();
        token_.clear();
    } else if (!error.starts_with("TRYAGAIN") && !error.starts_with("CLUSTERDOWN") &&
               !error.starts_with("UNKNOWN") && !error.starts_with("NOCLAIM")) {
        breaches_.push_back("the holder of a lock receives " + std::string(error));
    }
}

void LockHolder::judge_list(const resp::Value& list) {
    for (size_t i = 1; i < list.items.size(); ++i) {
        if (list.items[i - 1].text <= list.items[i].text) continue;
        breaches_.push_back(all_.lists[lists_read_] + " was changed with the token " +
                            list.items[i].text.str() + " behind " + list.items[i - 1].text.str());
        break;
    }
    ++lists_read_;
}

void LockHolder::take(const resp::Value& reply) {
    if (reply.kind == resp::ValueKind::Simple) return;  // of MULTI, and what it queues
    const Asked asked = std::exchange(asked_, Asked::Nothing);
    if (reply.is_error()) return take_error(asked, reply.text.view());
    if (asked == Asked::Grant) lease_ = reply.text.str();
    if (asked == Asked::Grant || asked == Asked::Renew) renewed_at_ = asked_at_;
    if (asked == Asked::Acquire && !reply.is_null()) take_token(reply.text.str());
    if (asked == Asked::Write) ++all_.written;
    if (asked == Asked::Read) judge_list(reply);
}

}  // namespace asterias::sim
