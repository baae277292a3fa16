#include "edge/shared/guard.h"

#include <algorithm>
#include <utility>

namespace asterias::edge {

Duration wait_after_wrong_password(uint32_t failures) {
    constexpr Duration kFirstWait = milliseconds(100);
    constexpr uint32_t kDoublings = 5;
    return kFirstWait * (1 << std::min(failures - 1, kDoublings));
}

std::string host_of(const port::PeerIdentity& peer) {
    return peer.address.substr(0, peer.address.rfind(':'));
}

void WrongPasswordLog::add(const std::string& peer, Instant now) {
    if (logged_at_ && now - *logged_at_ < seconds(1)) {
        ++not_shown_;
        return;
    }
    logged_at_ = now;
    log_.warn(peer + " sent a wrong user or password (" +
              std::to_string(std::exchange(not_shown_, 0)) + " more not shown)");
}

}  // namespace asterias::edge
