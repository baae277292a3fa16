#include "service/fragment/shapes.h"

#include "core/survival/survival.h"

namespace asterias::fragment {
namespace {

constexpr size_t kBlobsOfShape = 16, kBlobsNamed = 100;

chunk::Stripe example_of(const Shape& shape) {
    chunk::Stripe stripe{
        .code = {shape.data, static_cast<uint8_t>(shape.nodes.size() - shape.data)},
        .wanted = {shape.wanted_data, shape.wanted_parity}};
    for (const NodeId node : shape.nodes)
        stripe.fragments.push_back({node});
    return stripe;
}

}  // namespace

bool Shape::is_valid() const {
    return data > 0 && data <= nodes.size() && wanted_data > 0 &&
           nodes.size() <= chunk::Code::kDataMost + chunk::Code::kParityMost;
}

Shape shape_of(GroupId group, const chunk::Stripe& stripe, std::vector<NodeId> lacking) {
    Shape shape{group, stripe.code.data, stripe.wanted.data, stripe.wanted.parity};
    for (const chunk::Fragment& fragment : stripe.fragments)
        shape.nodes.push_back(fragment.node);
    std::ranges::sort(shape.nodes);
    std::ranges::sort(shape.lacking = std::move(lacking));
    return shape;
}

void Amount::add(const chunk::Row& row) {
    bytes += row.bytes;
    stored_bytes += row.stripe.value().fragment_bytes() * row.stripe.value().code.width();
    if (blobs.size() < kBlobsOfShape && std::ranges::count(blobs, row.place.blob) == 0)
        blobs.push_back(row.place.blob);
}

std::vector<bool> presence_of(const chunk::Stripe& stripe, const Holders& holders,
                              const std::vector<NodeId>& lacking) {
    std::vector<bool> is_there;
    for (const chunk::Fragment& fragment : stripe.fragments) {
        const auto holder = std::ranges::find(holders, fragment.node, &Holder::node);
        is_there.push_back(holder != holders.end() && holder->presence == Holder::Presence::Up &&
                           std::ranges::count(lacking, fragment.node) == 0);
    }
    return is_there;
}

Assessment assess(const Shapes& shapes, const std::map<GroupId, Ground>& grounds,
                  const std::set<NodeId>& uncounted) {
    Assessment assessment;
    Census& census = assessment.census;
    std::set<uint64_t> lacking, unsure, blobs;
    for (const auto& [shape, amount] : shapes) {
        const auto ground = grounds.find(shape.group);
        if (ground == grounds.end()) continue;
        const auto& [holders, goal] = ground->second;
        const chunk::Stripe stripe = example_of(shape);
        const std::vector<bool> is_there = presence_of(stripe, holders, shape.lacking);
        const Plan plan = plan_for({.stripe = stripe}, is_there, stripe.wanted, holders, goal);
        node::Spread spread{std::string(kLargeFiles), {}, shape.data, plan.promised};
        std::vector<NodeId>& sure = spread.holders;
        spread.behind = shape.lacking;
        for (size_t i = 0; const NodeId node : shape.nodes) {
            if (uncounted.contains(node)) unsure.insert(node.value);
            if (!is_there[i++])
                lacking.insert(node.value);
            else if (!uncounted.contains(node))
                sure.push_back(node);
            else
                spread.behind.push_back(node);
        }
        census.bytes += amount.bytes;
        census.stored_bytes += amount.stored_bytes;
        if (plan.step != Plan::Step::None) census.bytes_left += amount.bytes;
        if (plan.margin < 0) {
            census.unreadable_bytes += amount.bytes;
            if (blobs.size() < kBlobsNamed) blobs.insert(amount.blobs.begin(), amount.blobs.end());
        } else {
            const uint64_t margin = sure.size() - std::min<size_t>(sure.size(), shape.data);
            census.survives = std::min(census.survives.value_or(UINT64_MAX), margin);
            if (plan.margin < plan.promised) census.degraded_bytes += amount.bytes;
        }
        survival::follow_goal(spread, goal);
        assessment.spreads.push_back(std::move(spread));
    }
    census.lacking_nodes.assign(lacking.begin(), lacking.end());
    census.uncounted_nodes.assign(unsure.begin(), unsure.end());
    census.unreadable_blobs.assign(blobs.begin(), blobs.end());
    return assessment;
}

}  // namespace asterias::fragment
