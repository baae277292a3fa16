// tool/rabbitmq/compare.h: --compare, which looks for RabbitMQ's definitions in the cluster.
// Threading: one thread.
#pragma once

#include "tool/rabbitmq/topology.h"

namespace asterias::app::from_rabbitmq {

// Adds a problem for each entry that the cluster lacks or has in another form. It changes nothing.
// Errors: those of the link.
Result<> compare_entries(Job& job, Link& link, const std::vector<definitions::Entry>& entries);

}  // namespace asterias::app::from_rabbitmq
