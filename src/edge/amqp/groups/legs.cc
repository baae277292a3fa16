#include "edge/amqp/groups/legs.h"

#include <ranges>

namespace asterias::edge_amqp {

void Settled::add(uint64_t first, uint64_t count) {
    uint64_t end = first + count;
    if (const auto after = beyond_.extract(end)) end = after.mapped();
    if (first <= oldest_) return void(oldest_ = std::max(oldest_, end));
    const auto next = beyond_.lower_bound(first);
    if (next != beyond_.begin() && std::prev(next)->second == first)
        std::prev(next)->second = end;
    else
        beyond_.emplace_hint(next, first, end);
}

std::optional<queue::Group> SharedPrefetch::next() const {
    return has_room() && !turns_.empty() ? std::optional(turns_.front()) : std::nullopt;
}

bool SharedPrefetch::is_waiting(queue::Group group) const {
    return std::ranges::count(turns_, group) > 0 && next() != group;
}

bool SharedPrefetch::admits(queue::Group group) {
    if (has_room() && (turns_.empty() || turns_.front() == group)) return true;
    if (std::ranges::count(turns_, group) == 0) turns_.push_back(group);
    return false;
}

void SharedPrefetch::add(uint64_t claim) {
    if (limit_ > 0) unacked_.insert(claim);
}

void SharedPrefetch::remove(uint64_t first, uint64_t count) {
    unacked_.erase(unacked_.lower_bound(first), unacked_.lower_bound(first + count));
}

AmqpGatewayLease& AmqpGatewayLeases::of(Group group) {
    if (group == kOwner) return of_owner;
    return others_.try_emplace(group, of_owner.gateway, lease_time_, queue::facet_of(group))
        .first->second;
}

bool AmqpGatewayLeases::has_sessions() const {
    return of_owner.has_sessions() ||
           std::ranges::any_of(std::views::values(others_), &AmqpGatewayLease::has_sessions);
}

void AmqpGatewayLeases::release() {
    of_owner.release();
    for (auto& [group, holder] : others_)
        holder.release();
}

Legs::Legs(AmqpGatewayLeases& holders, Bytes connection, Owner& owner, Session::Listener& channel)
    : holders_(holders), connection_(std::move(connection)), owner_(owner), channel_(&channel) {
    in(kOwner);
}

Session& Legs::in(Group group) {
    const auto [at, is_new] = legs_.try_emplace(group, *this, group);
    Leg& leg = at->second;
    if (!is_new) return *leg.session;
    leg.session = &holders_.of(group).open(leg, connection_);
    if (limit_ > 0) leg.session->add({{.verb = Verb::Limit, .count = limit_}});
    if (is_paused_) leg.session->add({{.verb = Verb::Flow, .count = 0}});
    return *leg.session;
}

std::vector<Group> Legs::groups() const {
    const auto keys = std::views::keys(legs_);
    return {keys.begin(), keys.end()};
}

Group Legs::group_of_consumer(uint64_t consumer) const {
    const auto found = consumers_.find(consumer);
    return found == consumers_.end() ? kOwner : found->second;
}

size_t Legs::queued_at_owner() const {
    const Session* session = legs_.begin()->second.session;
    return session ? session->queued_bytes() : 0;
}

bool Legs::is_blocked() const {
    return std::ranges::any_of(std::views::values(legs_), &Leg::is_blocked);
}

void Legs::note_ordered(const Step& step) {
    if (step.verb == Verb::Flow) is_paused_ = step.count == 0;
    if (step.verb == Verb::Limit) prefetch_.set_limit(limit_ = step.count);
    if (settles(step.verb)) prefetch_.remove(step.number, step.count);
    call_next_turn();
}

void Legs::note_result(Group group, const Step& step, const QueueOutcome& outcome) {
    Leg& leg = legs_.at(group);
    if (settles(step.verb)) leg.settled.add(step.number, step.count);
    if (step.verb == Verb::Consume && group != kOwner) consumers_[step.number] = group;
    if (step.verb == Verb::Cancel) consumers_.erase(step.number);
    if (step.verb == Verb::Get) leg.awaited = std::max(leg.awaited, outcome.first);
}

void Legs::call_next_turn() {
    if (const auto group = prefetch_.next())
        if (Session* session = legs_.at(*group).session) session->flush_later();
}

void Legs::flush_later() {
    for (auto& [group, leg] : legs_)
        if (leg.session) leg.session->flush_later();
}

void Legs::close() {
    for (auto& [group, leg] : legs_)
        if (leg.session) leg.session->close();
}

void Legs::abandon() {
    channel_ = nullptr;
    for (auto& [group, leg] : legs_)
        if (leg.session) std::exchange(leg.session, nullptr)->abandon();
}

bool Legs::Leg::wants_claims() {
    return all.channel_ && (awaited > 0 || !all.prefetch_.is_waiting(group)) &&
           all.channel_->wants_claims();
}

// Claims come in order, so those before the answer to a Get pass even if the prefetch is used up.
bool Legs::Leg::on_claim(const Claim& claim) {
    if (!all.channel_) return false;
    if (claim.is_counted && all.is_spread_ && awaited == 0 && !all.prefetch_.admits(group))
        return false;
    const uint64_t number = claim_in(group, claim.number);
    // It is counted first, because the channel may settle it at once.
    if (claim.is_counted) all.prefetch_.add(number);
    std::optional<Claim> renumbered;
    if (group != kOwner) renumbered.emplace(claim).number = number;
    if (!all.channel_->on_claim(renumbered ? *renumbered : claim)) {
        all.prefetch_.remove(number, 1);
        return false;
    }
    if (claim.is_cancelled) all.consumers_.erase(claim.consumer);
    if (claim.number >= awaited) awaited = 0;
    all.prefetch_.end_turn(group);
    all.call_next_turn();
    return true;
}

// The number 1 tells the group nothing new.
uint64_t Legs::Leg::oldest_claim() const {
    if (all.is_spread_) return settled.oldest();
    return all.channel_ ? all.channel_->oldest_claim() : 1;
}

void Legs::Leg::on_blocked(std::string_view why) {
    is_blocked = !why.empty();
    if (is_blocked) all.why_blocked = why;
    all.owner_.on_blocked();
}

void Legs::Leg::on_ended(const amqp::Fault* fault) {
    session = nullptr;
    if (fault || std::ranges::none_of(std::views::values(all.legs_), &Leg::session))
        all.owner_.on_ended(fault);
}

}  // namespace asterias::edge_amqp
