// edge/amqp/handshake.h: the methods of a connection from its protocol header to connection.open,
// and the login with the users of the cluster. Threading: one shard.
#pragma once

#include "edge/amqp/line.h"

namespace asterias::edge_amqp {

amqp::Writer start_method(const port::PeerIdentity& peer, std::string_view version);
amqp::Writer tune_method();

struct Credentials {
    bool is_external = false;  // the certificate names the user
    std::string name, password;
};
Checked<Credentials> read_start_ok(amqp::Reader& in, Terms& terms);
Checked<> read_tune_ok(amqp::Reader& in, Terms& terms);
Checked<> read_open(amqp::Reader& in, Terms& terms);

// Calls `done` once, perhaps before it returns, unless `is_wanted` has become false. Until then
// `parts` lives.
edge::Guard::GiveUp log_in(Parts& parts, const port::PeerIdentity& peer, Credentials credentials,
                           std::move_only_function<void(Checked<edge::User>)> done,
                           std::function<bool()> is_wanted);

}  // namespace asterias::edge_amqp
