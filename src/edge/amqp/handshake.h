// edge/amqp/handshake.h: the methods of a connection from its protocol header to connection.open,
// and the login with the users of the cluster. Threading: one shard.
#pragma once

#include "edge/amqp/line.h"
#include "edge/shared/options.h"

namespace asterias::edge_amqp {

// The greeting names RabbitMQ as its product, because clients choose their behaviour by that name.
// For example, Celery asks for a prefetch of the whole channel only if it sees RabbitMQ.
amqp::Writer start_method(const port::PeerIdentity& peer, const edge::About& about);
amqp::Writer tune_method();

struct Credentials {
    bool is_external = false;  // the user is that of the certificate, or else `default`
    std::string name, password;
};
Checked<Credentials> read_start_ok(amqp::Reader& in, Terms& terms);
Checked<> read_tune_ok(amqp::Reader& in, Terms& terms);
Checked<> read_open(amqp::Reader& in, Terms& terms);
// Refuses a virtual host in which neither a permission nor a rule can give the user anything.
Checked<> check_host_access(const Terms& terms);

// Calls `done` once, perhaps before it returns, unless `is_wanted` has become false. Until then
// `parts` lives.
edge::Guard::GiveUp log_in(AmqpParts& parts, const port::PeerIdentity& peer,
                           Credentials credentials,
                           std::move_only_function<void(Checked<edge::User>)> done,
                           std::function<bool()> is_wanted);

}  // namespace asterias::edge_amqp
