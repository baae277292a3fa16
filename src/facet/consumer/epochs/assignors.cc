#include "facet/consumer/epochs/assignors.h"

#include <functional>
#include <map>
#include <queue>

namespace asterias::consumer::epochs {
namespace {

// Equal subscriptions need one pass. The next assignment continues what the last pass leaves.
constexpr int kBalancingPassesMax = 16;

// Topics that have the same subscribers, so that their partitions are interchangeable.
struct Pool {
    std::vector<size_t> topics{}, subscriptions{};
    size_t subscribers = 0;
    std::map<size_t, Partitions> shares{};  // by member, in any order
};

class Assigner {
public:
    explicit Assigner(const Demand& demand);

    void cut_into_ranges();
    void spread_evenly();
    std::vector<Partitions> result() const;

private:
    using Rank = std::pair<size_t, size_t>;  // the load of a member, and the member
    using LightestFirst = std::priority_queue<Rank, std::vector<Rank>, std::greater<>>;

    std::vector<size_t> subscribers_of(const Pool& pool) const;
    LightestFirst ranking_of(const Pool& pool) const;
    std::vector<std::vector<bool>> keep_previous();
    void give(Pool& pool, LightestFirst& ranking, TopicPartition partition);
    bool balance(Pool& pool);

    const Demand& demand_;
    std::vector<std::vector<size_t>> members_of_;  // by subscription
    std::vector<Pool> pools_;                      // those with the fewest subscribers come first
    std::vector<size_t> loads_;                    // by member
};

Assigner::Assigner(const Demand& demand)
    : demand_(demand), members_of_(demand.subscriptions.size()), loads_(demand.members.size()) {
    for (size_t member = 0; member < demand.members.size(); ++member)
        members_of_[demand.members[member].subscription].push_back(member);
    std::vector<std::vector<size_t>> subscriptions_of(demand.topics.size());
    for (size_t subscription = 0; subscription < members_of_.size(); ++subscription)
        for (const size_t topic : demand.subscriptions[subscription])
            subscriptions_of[topic].push_back(subscription);
    std::map<std::vector<size_t>, std::vector<size_t>> topics_of;
    for (size_t topic = 0; topic < subscriptions_of.size(); ++topic)
        topics_of[std::move(subscriptions_of[topic])].push_back(topic);
    for (auto& [subscriptions, topics] : topics_of) {
        Pool pool{std::move(topics), subscriptions};
        for (const size_t subscription : subscriptions)
            pool.subscribers += members_of_[subscription].size();
        if (pool.subscribers > 0) pools_.push_back(std::move(pool));
    }
    std::ranges::sort(pools_, {},
                      [](const Pool& pool) { return std::pair(pool.subscribers, pool.topics[0]); });
}

std::vector<size_t> Assigner::subscribers_of(const Pool& pool) const {
    std::vector<size_t> all;
    for (const size_t subscription : pool.subscriptions)
        all.insert(all.end(), members_of_[subscription].begin(), members_of_[subscription].end());
    return all;
}

void Assigner::cut_into_ranges() {
    for (Pool& pool : pools_) {
        std::vector<size_t> subscribers = subscribers_of(pool);
        make_set(subscribers);
        for (const size_t number : pool.topics) {
            const Topic& topic = demand_.topics[number];
            const auto count = static_cast<int32_t>(subscribers.size());
            for (int32_t index = 0, rank = 0; index < topic.partitions; ++rank) {
                Partitions& share = pool.shares[subscribers[rank]];
                const int32_t size = topic.partitions / count + (rank < topic.partitions % count);
                for (const int32_t end = index + size; index < end; ++index)
                    share.push_back({topic.id, index});
            }
        }
    }
}

Assigner::LightestFirst Assigner::ranking_of(const Pool& pool) const {
    std::vector<Rank> ranks;
    ranks.reserve(pool.subscribers);
    for (const size_t member : subscribers_of(pool))
        ranks.emplace_back(loads_[member], member);
    return LightestFirst(std::greater<>(), std::move(ranks));
}

// Returns, for each topic, which of its partitions have stayed with their members.
std::vector<std::vector<bool>> Assigner::keep_previous() {
    std::vector<std::vector<bool>> kept(demand_.topics.size());
    std::map<uint64_t, std::pair<size_t, Pool*>> places;
    for (Pool& pool : pools_)
        for (const size_t topic : pool.topics) {
            places[demand_.topics[topic].id] = {topic, &pool};
            kept[topic].resize(demand_.topics[topic].partitions);
        }
    for (size_t member = 0; member < demand_.members.size(); ++member) {
        const auto& [subscription, previous] = demand_.members[member];
        for (const TopicPartition& partition : previous) {
            const auto place = places.find(partition.topic_id);
            if (place == places.end()) continue;
            const auto [topic, pool] = place->second;
            if (partition.index >= demand_.topics[topic].partitions ||
                kept[topic][partition.index] ||
                !std::ranges::binary_search(demand_.subscriptions[subscription], topic))
                continue;
            kept[topic][partition.index] = true;
            pool->shares[member].push_back(partition);
            ++loads_[member];
        }
    }
    // A member gives away the end of its share. In this order, that is some of each topic.
    for (Pool& pool : pools_)
        for (auto& [member, share] : pool.shares)
            std::ranges::sort(share, {}, [](const TopicPartition& partition) {
                return std::pair(partition.index, partition.topic_id);
            });
    return kept;
}

void Assigner::give(Pool& pool, LightestFirst& ranking, TopicPartition partition) {
    const size_t member = ranking.top().second;
    ranking.pop();
    pool.shares[member].push_back(partition);
    ranking.emplace(++loads_[member], member);
}

// Returns whether a partition has moved. No member both gives and receives within one call, so the
// outdated rank of a member in the other queue never decides a move.
bool Assigner::balance(Pool& pool) {
    LightestFirst receivers = ranking_of(pool);
    std::priority_queue<Rank> donors;
    for (const auto& [member, share] : pool.shares)
        if (!share.empty()) donors.emplace(loads_[member], member);
    bool has_moved = false;
    while (!donors.empty() && donors.top().first > receivers.top().first + 1) {
        const size_t donor = donors.top().second;
        donors.pop();
        Partitions& share = pool.shares[donor];
        give(pool, receivers, share.back());
        share.pop_back();
        --loads_[donor];
        if (!share.empty()) donors.emplace(loads_[donor], donor);
        has_moved = true;
    }
    return has_moved;
}

void Assigner::spread_evenly() {
    const std::vector<std::vector<bool>> kept = keep_previous();
    for (Pool& pool : pools_) {
        LightestFirst ranking = ranking_of(pool);
        for (const size_t topic : pool.topics)
            for (int32_t index = 0; index < demand_.topics[topic].partitions; ++index)
                if (!kept[topic][index]) give(pool, ranking, {demand_.topics[topic].id, index});
    }
    for (int pass = 0; pass < kBalancingPassesMax; ++pass) {
        bool has_moved = false;
        for (Pool& pool : pools_)
            has_moved |= balance(pool);
        if (!has_moved) return;
    }
}

std::vector<Partitions> Assigner::result() const {
    std::vector<Partitions> all(demand_.members.size());
    for (const Pool& pool : pools_)
        for (const auto& [member, share] : pool.shares)
            all[member].insert(all[member].end(), share.begin(), share.end());
    for (Partitions& share : all)
        make_set(share);
    return all;
}

}  // namespace

std::vector<Partitions> assign_partitions(Assignor assignor, const Demand& demand) {
    Assigner assigner(demand);
    assignor == Assignor::Range ? assigner.cut_into_ranges() : assigner.spread_evenly();
    return assigner.result();
}

}  // namespace asterias::consumer::epochs
