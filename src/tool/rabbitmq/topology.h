// tool/rabbitmq/topology.h: the chosen definitions and queues of a running RabbitMQ. AMQP cannot
// list them, so they come from the management API. Without that API, the queues are those that the
// options name or that the cluster has. Threading: one thread.
#pragma once

#include "facet/definitions/definitions.h"
#include "tool/rabbitmq/job.h"
#include "tool/rabbitmq/url.h"
#include "tool/transfer/transfer_link.h"

namespace asterias::app::from_rabbitmq {

struct SourceQueue {
    bool is_quorum = false;
    bool is_guessed = false;  // only the cluster is known to have it
};

struct Topology {
    std::vector<definitions::Entry> entries{};  // each has a command
    std::map<Subject, SourceQueue> queues{};
};

struct ManagementApi {
    Url url;
    Access access;
};

// Both add to Job::left_out. Errors: Unavailable, and Conflict if the API refuses the user.
Result<Topology> read_topology(Job& job, const ManagementApi& api);
// Adds to the Job what RabbitMQ has beside the topology, and a problem if RabbitMQ counts more
// queues than it lists. It passes over the routes that the API refuses.
void name_the_rest(Job& job, const ManagementApi& api);
// Errors: those of the link.
Result<Topology> guess_topology(Job& job, Link& link);

// Whether the text has none of the special characters of a pattern.
inline bool is_plain_name(std::string_view pattern) {
    return pattern.find_first_of("*?[\\") == pattern.npos;
}

}  // namespace asterias::app::from_rabbitmq
