// edge/amqp/outbox.h: where the parts of a channel put their steps and their methods.
#pragma once

#include "edge/amqp/line.h"

namespace asterias::edge_amqp {

class Outbox {
public:
    virtual void send(const amqp::Writer& method) = 0;
    // The step goes to the store at once.
    virtual void order(Session::Item item) = 0;
    // The same, or with the next commit if the channel has transactions.
    virtual Checked<> order_in_transaction(Session::Item item) = 0;
    // Sends the method when the earlier steps have run.
    virtual void reply(amqp::Writer method) = 0;
    // For a fault that no method of the client has caused.
    virtual void close_with(const amqp::Fault& fault) = 0;

protected:
    ~Outbox() = default;
};

}  // namespace asterias::edge_amqp
