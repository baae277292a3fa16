// runtime/epoll/tls/dial.h: the handshake of a connection that this node dialed (peer_tls.h).
#pragma once

#include <memory>

#include "runtime/epoll/shard.h"
#include "runtime/epoll/tls/tls.h"

namespace asterias::runtime {

// `expected` is as in port::Net::connect(): if not empty, the fingerprint of an authority that must
// have signed the certificate of the other side. The last message of the handshake is still in the
// session. `shard` and `fd` outlive the task. Errors: Unavailable, Timeout, Conflict (not trusted).
port::Task<Result<std::unique_ptr<TlsSession>>> shake_hands(EpollShard& shard, const Fd& fd,
                                                            std::string address,
                                                            std::string expected, Duration timeout);

// The handshake alone, for a session that checks the certificate itself. The references outlive the
// task. Errors: Unavailable, Timeout.
port::Task<Result<void>> shake_hands_as_client(EpollShard& shard, const Fd& fd, TlsSession& session,
                                               Duration timeout);

}  // namespace asterias::runtime
