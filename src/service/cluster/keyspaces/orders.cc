#include "service/cluster/keyspaces/orders.h"

namespace asterias::node {

port::Task<Orders::All> Orders::give(
    std::vector<std::pair<GroupId, catalogue::Order>> orders) const {
    ClusterAccess::Questions questions;
    Duration within = ClusterAccess::kAsk;
    for (auto& [group, order] : orders) {
        order.generation = generation;
        questions.emplace_back(group, catalogue::command_of(order, catalogue::keyspace_of(group)));
        // A slow link still gets a large order through.
        within += microseconds(questions.back().second.values.front().size());
    }
    auto outcomes = co_await access.ask_all(std::move(questions), within);
    if (outcomes.size() != orders.size()) co_return std::nullopt;
    std::vector<Done> all;
    for (execute::Outcome& outcome : outcomes) {
        if (outcome.reply.kind == kv::Reply::Kind::Error) co_return std::nullopt;
        all.push_back({std::move(outcome.reply), outcome.evidence.index});
    }
    co_return all;
}

port::Task<Orders::All> Orders::give(GroupId group, catalogue::Order order) const {
    std::vector<std::pair<GroupId, catalogue::Order>> one;
    one.emplace_back(group, std::move(order));
    co_return co_await give(std::move(one));
}

port::Task<Orders::All> Orders::give(Sides groups, catalogue::Order::What what,
                                     std::string name) const {
    std::vector<std::pair<GroupId, catalogue::Order>> orders;
    for (const catalogue::Move::Side& side : groups)
        orders.emplace_back(side.group, catalogue::Order{what, 0, name, {}});
    co_return co_await give(std::move(orders));
}

}  // namespace asterias::node
