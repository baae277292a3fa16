// facet/queue/policy.h: a policy gives settings to the queues and exchanges of one virtual host
// whose names match its pattern (docs/internals/adr/0073-policies.md).
//
//   POLICY.SET name pattern definition [APPLYTO kind] [PRIORITY priority] [OPERATOR]
//   POLICY.DELETE name [OPERATOR]
//   POLICY.LIST [PREFIX prefix] [OPERATOR] [AFTER name] [COUNT count]
//
// A name is a full name (names.h), and a definition is a JSON object. POLICY.SET returns 1 for a new
// policy, and POLICY.DELETE returns 1 if the policy existed. POLICY.LIST returns maps with the fields
// name, pattern, apply_to, priority and definition. QUEUE.INFO has the fields policy and
// operator_policy, which are names without their virtual host or nil, and effective_policy, which is
// a JSON object. The maps of EXCHANGE.LIST have the field policy.
#pragma once

#include "facet/queue/orders.h"

namespace asterias::queue {

enum class Target : uint8_t { All, Queues, ClassicQueues, QuorumQueues, Streams, Exchanges };
std::string_view name_of(Target target);
std::optional<Target> target_named(std::string_view name);

struct Policy {
    Bytes pattern{};
    Target target = Target::All;
    int64_t priority = 0;
    Bytes definition{};  // an encoded AMQP table

    WIRE_FIELDS(pattern, target, priority, definition)
};

// Checks the pattern, and the keys and values of the definition. A fault names what is wrong.
Checked<> check_policy(const Policy& policy, bool is_operator);

}  // namespace asterias::queue
