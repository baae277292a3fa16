#include "edge/shared/held_lease.h"

#include <utility>

#include "edge/shared/retry.h"
#include "wire/errors/kinds.h"

namespace asterias::edge {
namespace {

constexpr int kRenewalsOfLease = 6;
constexpr Duration kRenewAgain = milliseconds(50);

}  // namespace

HeldLease::HeldLease(port::Shard& shard, Owner& owner, Terms terms)
    : owner_(owner), terms_(terms), renewal_(shard), expiry_(shard) {}

void HeldLease::begin() {
    expire_at(expiry_.now() + terms_.time);
    renew();
}

bool HeldLease::is_lost_by(const kv::Reply& reply) {
    const bool has_ended = reply.kind == kv::Reply::Kind::Nil;
    if (!has_ended && !errors::is(reply, errors::Err, errors::ReadOnly)) return false;
    owner_.lose(has_ended ? terms_.if_ended : reply.text.str());
    return true;
}

void HeldLease::renew_after(Duration pause) {
    renewal_.start(std::max(pause, Duration::zero()),
                   [this] { owner_.has_sessions() ? renew() : owner_.release(); });
}

void HeldLease::renew() {
    if (is_held_) renew_after(terms_.time / kRenewalsOfLease);
    owner_.send_renewal(is_held_,
                        [self = anchor_.weak(), sent = expiry_.now()](const kv::Reply& reply) {
                            if (self.get()) self.get()->on_renewed(reply, sent);
                        });
}

void HeldLease::on_renewed(const kv::Reply& reply, Instant sent) {
    if (is_lost_by(reply)) return;
    const bool has_failed = is_error(reply);
    last_error_ = has_failed ? reply.text.str() : "";
    if (has_failed) return renew_after(kRenewAgain);
    expire_at(std::max(end_, sent + terms_.time));
    if (std::exchange(is_held_, true)) return;
    renew_after(sent + terms_.time / kRenewalsOfLease - expiry_.now());
    owner_.on_held(reply);
}

void HeldLease::expire_at(Instant end) {
    end_ = end;
    expiry_.start(end, [this] {
        owner_.lose(terms_.if_silent + (last_error_.empty() ? "" : ". Last error: " + last_error_));
    });
}

}  // namespace asterias::edge
