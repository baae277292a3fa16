// tool/rabbitmq/job.h: the choices of one import from a running RabbitMQ, and its findings.
#pragma once

#include <map>

#include "client/operate.h"
#include "tool/rabbitmq/connection.h"
#include "tool/rabbitmq/import.h"

namespace asterias::app::from_rabbitmq {

struct Subject {
    std::string kind, vhost, name;
    auto operator<=>(const Subject&) const = default;
};
using Reasons = std::map<Subject, std::string>;

struct Job {
    Caller caller;
    RabbitOptions options;
    Broker broker;
    Duration timeout{};
    Reasons left_out{};  // what cannot be moved by its nature
    Reasons problems{};  // what the operator should look at; these change the exit code
};

// Keeps a connection for each virtual host, up to a number.
class Connections {
public:
    explicit Connections(const Broker& broker) : broker_(broker) {}

    // The result is valid until the next call.
    Connection& to(const std::string& vhost) {
        constexpr size_t kOpenMost = 64;
        if (open_.size() == kOpenMost && !open_.contains(vhost)) open_.erase(--open_.end());
        return open_.try_emplace(vhost, broker_, vhost).first->second;
    }

private:
    const Broker& broker_;
    std::map<std::string, Connection> open_;
};

}  // namespace asterias::app::from_rabbitmq
