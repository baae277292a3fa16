#include "sim/world/topics/clients.h"

#include "sim/world/topics/epoch_member.h"
#include "sim/world/topics/producers.h"
#include "sim/world/topics/readers.h"

namespace asterias::sim {

template <typename Role>
void TopicClients::add(Cluster& cluster) {
    std::vector<port::Address> doors;
    for (const auto& machine : cluster.machines())
        doors.push_back(machine->kafka_door());
    World& world = cluster.world();
    world.boot(world.add_node("k" + std::to_string(++machines_), {.authenticated = false}),
               [&, prng = cluster.prng().split()](const auto& shards) {
                   return std::make_shared<Role>(*shards[0], std::move(doors), books_, prng);
               });
}

void TopicClients::start(Cluster& cluster, uint64_t each) {
    if (cluster.sizes().nodes_change) books_.partitions = kSimPartitions / 2;
    for (uint64_t i = 0; i < each; ++i) {
        add<IdempotentProducer>(cluster);
        add<TransactionalProducer>(cluster);
        add<GroupMember>(cluster);
    }
    add<LogAuditor>(cluster);
    for (uint64_t i = 0; i <= each; ++i)
        add<EpochMember>(cluster);
}

std::string TopicClients::missing() const {
    if (books_.producers_done < books_.producers)
        return "a producer of the Kafka port cannot finish";
    if (!has_log())
        return "partition " + std::to_string(books_.ends.size()) +
               " cannot be read to its end; a transaction may hang";
    for (int32_t partition = 0; partition < kSimPartitions; ++partition)
        if (books_.committed.lower_bound({partition, books_.ends[partition]}) ==
            books_.committed.lower_bound({partition + 1, 0}))
            return "the group does not commit the end of partition " + std::to_string(partition);
    for (int32_t partition = 0; partition < kSimPartitions; ++partition)
        if (!books_.calm_since || !books_.ownership.is_owned_since(partition, *books_.calm_since))
            return "partition " + std::to_string(partition) + " gets no owner";
    return {};
}

}  // namespace asterias::sim
