// facet/consumer/epochs/assignors.h: the assignors that the coordinator offers (KIP-848).
// 1. Each partition of a subscribed topic goes to exactly one member that subscribes to the topic.
// 2. Uniform balances the numbers of partitions. With equal subscriptions, the numbers differ by at
//    most one, and as few partitions move as possible. With different ones, a partition moves to a
//    subscriber that has at least two fewer, in a bounded number of passes.
// 3. Range cuts each topic into consecutive ranges, in the order of the members. Topics with equal
//    sizes and subscribers are cut alike, so a member gets the same indexes of each.
// 4. The time is linear in the partitions and in the members' subscriptions, up to a logarithm.
// Threading: pure functions.
#pragma once

#include <string_view>

#include "facet/consumer/epochs/partitions.h"

namespace asterias::consumer::epochs {

enum class Assignor : uint8_t { Uniform, Range };
inline constexpr std::string_view kAssignorNames[] = {"uniform", "range"};

struct Demand {
    struct Subscriber {
        size_t subscription = 0;  // an index of `subscriptions`
        Partitions previous{};
    };

    Topics topics{};
    std::vector<std::vector<size_t>> subscriptions{};  // each has ascending indexes of `topics`
    std::vector<Subscriber> members{};
};

// Returns the partitions of each member, in the order of the members.
std::vector<Partitions> assign_partitions(Assignor assignor, const Demand& demand);

}  // namespace asterias::consumer::epochs
