#include "sim/world/broker/clients.h"

#include <set>

namespace asterias::sim {
namespace {

// The auditor cannot see such a message, because it may be in an outbox.
bool has_message_on_detour(const BrokerHistory& history) {
    std::map<size_t, std::set<std::string>> reached;
    for (const auto& delivery : history.deliveries)
        reached[delivery.message].insert(delivery.queue);
    for (size_t number = 0; const auto& message : history.messages)
        if (reached[number++].size() < message.queues.size() && message.delay_ms == kDetourMs &&
            history.changes[message.change].fate == BrokerHistory::Fate::Confirmed)
            return true;
    return false;
}

}  // namespace

template <typename Role>
std::weak_ptr<Role> BrokerClients::add(Cluster& cluster, std::vector<port::Address> doors) {
    std::weak_ptr<Role> added;
    World& world = cluster.world();
    world.boot(world.add_node("q" + std::to_string(++machines_), {.authenticated = false}),
               [&, prng = cluster.prng().split()](const auto& shards) {
                   auto role = std::make_shared<Role>(*shards[0], std::move(doors), books_, prng);
                   added = role;
                   return role;
               });
    return added;
}

void BrokerClients::start(Cluster& cluster, uint64_t each, uint64_t shards) {
    books_.has_groups = cluster.machines().size() * shards >= 6;
    books_.accounts = {"account1", "account2"};
    for (const std::string& keyspace : cluster.keyspaces())
        books_.accounts.push_back(keyspace + ":account");
    std::vector<port::Address> resp_doors, amqp_doors;
    for (const auto& machine : cluster.machines()) {
        resp_doors.push_back(machine->door);
        amqp_doors.push_back(machine->amqp_door());
        keepers_.push_back(add<AmqpKeeper>(cluster, {machine->amqp_door()}));
    }
    for (uint64_t i = 0; i < each; ++i) {
        publishers_.push_back(add<AmqpPublisher>(cluster, amqp_doors));
        add<AmqpConsumer>(cluster, amqp_doors);
        workers_.push_back(add<QueueWorker>(cluster, resp_doors));
    }
    auditor_ = add<QueueAuditor>(cluster, resp_doors);
}

std::string BrokerClients::missing() const {
    for (const auto& publisher : publishers_)
        if (!publisher.lock()->is_done()) return "the last message of a publisher is not confirmed";
    for (const auto& worker : workers_)
        if (!worker.lock()->is_done()) return "a QUEUE.PUT is not answered";
    if (has_message_on_detour(books_.history))
        return "a dead letter has not reached all its queues";
    return auditor_.lock()->missing();
}

std::string BrokerClients::late_return(Duration within) const {
    if (keepers_.empty()) return "this needs clients of queues: world brokers=N";
    for (size_t i = 0; i < keepers_.size(); ++i)
        if (!keepers_[i].lock()->has_dropped())
            return "n" + std::to_string(i + 1) + " never died while its consumer held a message";
    if (books_.sites.contains("broker.forced")) return "a node that lives has closed a connection";
    return judge_returns(books_.history, within).value_or("");
}

}  // namespace asterias::sim
