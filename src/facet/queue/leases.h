// facet/queue/leases.h: the messages that clients of the Redis port have taken. Each has a timer,
// and a receipt that names it until it is acknowledged or given back.
#pragma once

#include "facet/queue/messages.h"

namespace asterias::queue {

inline constexpr size_t kReceiptDigits = 24;

struct Taken {
    std::string receipt;
    Message message;  // with its content
};
std::vector<Taken> take(Store& store, const Queue& queue, uint64_t count, uint64_t lease_ms);

// Nothing if the receipt is not of this queue, or its lease has ended.
std::optional<Message> end_lease(Store& store, const Queue& queue, std::string_view receipt);
// False in the same cases.
bool extend_lease(Store& store, const Queue& queue, std::string_view receipt, uint64_t lease_ms);
// The time in which the store has stood still since the timer was set is added to the lease.
void on_lease_timer(Store& store, std::string_view key);

}  // namespace asterias::queue
