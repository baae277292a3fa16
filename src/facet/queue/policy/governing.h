// facet/queue/policy/governing.h: stores the policies, and applies them.
// 1. A queue or an exchange is matched when it is created or changed, and stores the result. So the
//    way of a message never reads a policy or runs a pattern.
// 2. A change of a policy leaves the task Govern for the names that its pattern can match.
// 3. Compiling and matching count as work of the command, by the size of the pattern and not by
//    the time that they take.
#pragma once

#include "facet/queue/requests.h"
#include "facet/queue/store.h"

namespace asterias::queue {

// These two return whether the policy is new, and whether it existed.
Checked<bool> set_policy(Store& store, const Request& request);
bool delete_policy(Store& store, const Request& request);
void delete_policies_of(Store& store, const std::string& host);
std::string key_of_policy(bool is_operator, const Bytes& name);

// Returns nullopt if no policy applies to the queue or exchange with this full name.
std::optional<Applied> policies_for(Store& store, const Bytes& name, Subject subject);
// Call it after every change of the queue's definition. It invalidates references to the settings.
void govern(Store& store, const Queue& queue);
// The task Govern. Returns the key to go on from, or nothing if it is done.
std::optional<std::string> govern_some(Store& store, std::string_view prefix,
                                       std::string_view from);

}  // namespace asterias::queue
