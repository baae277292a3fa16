#include "service/sharing/providers.h"

#include <algorithm>

namespace asterias::sharing {
namespace {
constexpr size_t kUntriedMax = 256;
}  // namespace

void Providers::Found::add(const peer::Members& more) {
    for (const NodeId member : more)
        if (members.size() < kUntriedMax && !peer::contains(members, member))
            members.push_back(member);
}

std::optional<NodeId> Providers::next() {
    peer::Members& members = found_->members;
    while (!members.empty()) {
        std::swap(members.back(), members[context_.prng.below(members.size())]);
        const NodeId member = members.back();
        members.pop_back();
        if (std::ranges::binary_search(context_.host.living(), member)) return member;
    }
    has_tried_all_ = found_->has_looked;
    if (found_->is_looking || context_.now() < look_due_) return std::nullopt;
    look_due_ = context_.now() + backoff_.next();
    found_->is_looking = true;
    context_.dht.find_providers(position_, [found = found_](const dht::DhtOutcome& outcome) {
        found->is_looking = false;
        found->has_looked = true;
        found->add(outcome.providers);
    });
    return std::nullopt;
}

}  // namespace asterias::sharing
