#include "service/feed/channel.h"

#include <algorithm>

#include "core/catalogue/catalogue.h"

namespace asterias::feed {
namespace {

constexpr Duration kProbeInterval = milliseconds(500), kRetryInterval = milliseconds(20);
constexpr size_t kSubscribeBytesGoal = 1024 * 1024;
constexpr size_t kReplayingMax = 32;  // of one stream

// Moves filters until the message is full.
void fill(std::set<Filter>& from, std::vector<Filter>& to, size_t& bytes) {
    while (!from.empty() && bytes < kSubscribeBytesGoal) {
        to.push_back(std::move(from.extract(from.begin()).value()));
        bytes += 4 + to.back().text.size();
    }
}

}  // namespace

// ------------------------------------------------------------------------------- Subscription

Subscription::Subscription(Channel& channel, Selection selection, Listener& listener)
    : channel_(channel),
      listener_(listener),
      selection_{{selection.filter.kind, selection.filter.text.compact()},
                 std::move(selection.keyspace)},
      id_(++channel.last_id_) {
    channel_.subscriptions_[id_] = this;
    channel_.subscribed_.add(1);
    channel_.attach(*this);
}

Subscription::~Subscription() {
    channel_.detach(*this);
    channel_.subscribed_.add(-1);
    channel_.subscriptions_.erase(id_);
}

bool Subscription::is_open(KeyspaceId keyspace) const {
    return channel_.streams_.at(keyspace).interests.find(selection_.filter)->open;
}

bool Subscription::is_open() const {
    return std::ranges::all_of(keyspaces_, [this](KeyspaceId one) { return is_open(one); });
}

Position Subscription::reached(KeyspaceId keyspace) const {
    return channel_.streams_.at(keyspace).next;
}

bool Subscription::has_history(KeyspaceId keyspace) const {
    return channel_.streams_.at(keyspace).has_history;
}

void Subscription::replay(KeyspaceId keyspace, Position from, Position until, Done done) {
    channel_.streams_.at(keyspace).link.replays.push_back({id_, from, until, std::move(done)});
    channel_.changed_.insert(keyspace);
}

// ------------------------------------------------------------------------------- interests

Channel::Channel(port::Shard& shard, Outlet& outlet, Registry& registry)
    : shard_(shard),
      outlet_(outlet),
      subscribed_(registry.gauge("asterias_feed_subscriptions",
                                 "Keys that clients of this node wait for, and feeds that they "
                                 "read.")),
      events_(registry.counter("asterias_feed_events_total",
                               "Changes of keys that leaders have sent to this node.")),
      lost_(registry.counter("asterias_feed_lost_total",
                             "Times that this node lost the changes of a keyspace, and had to "
                             "subscribe to them again.")) {}

std::vector<KeyspaceId> Channel::keyspaces_of(const Selection& selection) const {
    const std::string_view text = selection.filter.text.view();
    const bool is_one = selection.filter.kind == Filter::Kind::Key || text.contains(':');
    std::vector<KeyspaceId> found;
    for (const router::Keyspace& one : catalogue_.keyspaces) {
        const bool may_hold = is_one ? one.id == catalogue_.of(text).id
                                     : one.id == catalogue::kDefault || one.name.starts_with(text);
        if (selection.keyspace.empty() ? may_hold : one.name == selection.keyspace)
            found.push_back(one.id);
    }
    std::ranges::sort(found);
    return found;
}

GroupId Channel::group_of(KeyspaceId keyspace) const {
    const auto found = std::ranges::find(catalogue_.keyspaces, keyspace, &router::Keyspace::id);
    return found == catalogue_.keyspaces.end() ? GroupId() : found->group;
}

std::string Channel::name_of(KeyspaceId keyspace) const {
    const auto found = std::ranges::find(catalogue_.keyspaces, keyspace, &router::Keyspace::id);
    return found == catalogue_.keyspaces.end() ? "" : found->name;
}

void Channel::attach(Subscription& subscription) {
    const Filter& filter = subscription.selection_.filter;
    subscription.keyspaces_ = keyspaces_of(subscription.selection_);
    for (const KeyspaceId keyspace : subscription.keyspaces_) {
        const auto [at, is_new] = streams_.try_emplace(keyspace);
        Stream& stream = at->second;
        if (is_new) stream.group = group_of(keyspace);
        auto& subscriptions = stream.interests[filter].subscriptions;
        subscriptions.insert(subscription.id_);
        if (subscriptions.size() > 1) continue;
        stream.link.added.insert(filter);
        changed_.insert(keyspace);
    }
}

void Channel::detach(const Subscription& subscription) {
    const Filter& filter = subscription.selection_.filter;
    for (const KeyspaceId keyspace : subscription.keyspaces_) {
        Stream& stream = streams_.at(keyspace);
        Interest& interest = *stream.interests.find(filter);
        interest.subscriptions.erase(subscription.id_);
        if (!interest.subscriptions.empty()) continue;
        if (interest.serial) stream.link.removed.insert(filter);
        stream.link.added.erase(filter);
        stream.interests.erase(filter);
        changed_.insert(keyspace);
    }
}

template <typename What>
void Channel::tell(const std::vector<uint64_t>& subscriptions, What what) {
    for (const uint64_t id : subscriptions)
        if (const auto found = subscriptions_.find(id); found != subscriptions_.end())
            what(found->second->listener_);
}

void Channel::set_catalogue(router::Catalogue catalogue, std::vector<NodeId> nodes, bool released) {
    nodes_ = std::move(nodes);
    released_ = released;
    if (std::exchange(catalogue_, std::move(catalogue)).keyspaces == catalogue_.keyspaces) return;
    std::vector<uint64_t> moved;
    for (const auto& [id, subscription] : subscriptions_)
        if (keyspaces_of(subscription->selection_) != subscription->keyspaces_) moved.push_back(id);
    std::ranges::sort(moved);
    for (const uint64_t id : moved) {
        const auto found = subscriptions_.find(id);
        if (found == subscriptions_.end()) continue;
        detach(*found->second);
        attach(*found->second);
        found->second->listener_.on_moved();
    }
    for (auto& [keyspace, stream] : streams_)
        if (std::exchange(stream.group, group_of(keyspace)) != stream.group)
            lose(keyspace, stream, {});
}

// ------------------------------------------------------------------------------- sending

void Channel::flush() {
    for (const KeyspaceId keyspace : std::exchange(changed_, {})) {
        const auto found = streams_.find(keyspace);
        if (found == streams_.end()) continue;
        Stream& stream = found->second;
        if (!send_changes(stream) || !send_replays(stream)) lose(keyspace, stream, {});
        if (stream.interests.empty()) streams_.erase(found);
    }
}

// Returns false if a message could not be sent.
bool Channel::send_changes(Stream& stream) {
    Link& link = stream.link;
    const Instant now = shard_.clock().now();
    if (!link.id) {
        if (!released_ || !stream.group || now < stream.retry_at || link.added.empty()) return true;
        const NodeId leader = outlet_.leader_of(stream.group);
        if (leader && std::exchange(stream.believed, leader) != leader) stream.hint = leader;
        link.target = stream.hint ? stream.hint : nodes_[guesses_++ % nodes_.size()];
        link.id = shard_.entropy().next() | 1;
    }
    bool probes = link.sent == link.confirmed && now - link.sent_at >= kProbeInterval;
    while (std::exchange(probes, false) || !link.added.empty() || !link.removed.empty()) {
        if (link.sent == link.confirmed) link.heard = now;
        link.sent_at = now;
        Subscribe change{++link.sent};
        size_t bytes = 0;
        fill(link.removed, change.removed, bytes);
        fill(link.added, change.added, bytes);
        for (const Filter& filter : change.added) {
            stream.interests.find(filter)->serial = link.sent;
            link.unconfirmed.emplace_back(link.sent, filter);
        }
        if (!outlet_.send_feed(link.target, {stream.group, link.id, std::move(change)}))
            return false;
    }
    return true;
}

bool Channel::send_replays(Stream& stream) {
    Link& link = stream.link;
    for (; !link.replays.empty() && link.replaying.size() < kReplayingMax;
         link.replays.pop_front()) {
        const auto found = subscriptions_.find(link.replays.front().subscription);
        if (found == subscriptions_.end()) continue;
        const Asked& asked = link.replaying[++last_ticket_] = std::move(link.replays.front());
        const Replay replay{last_ticket_, found->second->selection_.filter, asked.from,
                            asked.until};
        if (!outlet_.send_feed(link.target, {stream.group, link.id, replay})) return false;
    }
    return true;
}

void Channel::tick() {
    const Instant now = shard_.clock().now();
    for (auto& [keyspace, stream] : streams_) {
        changed_.insert(keyspace);
        const Link& link = stream.link;
        if (!link.id) continue;
        const NodeId leader = outlet_.leader_of(stream.group);
        if (leader && std::exchange(stream.believed, leader) != leader && leader != link.target)
            lose(keyspace, stream, leader);
        else if (link.sent > link.confirmed && now - link.heard > kSilenceMax)
            lose(keyspace, stream, {});
    }
}

// ------------------------------------------------------------------------------- receiving

void Channel::receive(Message message) {
    const KeyspaceId keyspace = catalogue::keyspace_of(message.group);
    const auto found = streams_.find(keyspace);
    if (found == streams_.end() || !message.stream || found->second.link.id != message.stream)
        return;
    Stream& stream = found->second;
    if (const auto* update = std::get_if<Update>(&message.body)) {
        const bool is_next = update->serial == ++stream.link.received;
        return is_next ? take(keyspace, stream, *update) : lose(keyspace, stream, {});
    }
    if (const auto* lost = std::get_if<Lost>(&message.body))
        return lose(keyspace, stream, lost->leader);
    auto& replayed = std::get<Replayed>(message.body);
    const auto asked = stream.link.replaying.extract(replayed.ticket);
    if (!asked) return;
    changed_.insert(keyspace);
    if (subscriptions_.contains(asked.mapped().subscription))
        asked.mapped().done(std::move(replayed));
}

void Channel::take(KeyspaceId keyspace, Stream& stream, const Update& update) {
    Link& link = stream.link;
    link.heard = shard_.clock().now();
    link.confirmed = update.confirmed;
    stream.has_history = update.has_history;
    events_.add(update.events.size());
    std::vector<uint64_t> wanting;
    const auto add = [&wanting](const Interest& interest) {
        wanting.insert(wanting.end(), interest.subscriptions.begin(), interest.subscriptions.end());
    };
    for (const Event& sent : update.events) {
        wanting.clear();
        stream.interests.for_each_match(sent, [&](const Filter&, const Interest& interest) {
            if (interest.open) add(interest);
        });
        if (wanting.empty()) continue;
        const Event event = sent.compact();
        stream.next = event.at.next();  // for subscriptions that a listener creates
        tell(wanting, [&](Listener& one) { one.on_event(keyspace, event); });
    }
    stream.next = update.next;
    wanting.clear();
    for (auto& waiting = link.unconfirmed;
         !waiting.empty() && waiting.front().first <= link.confirmed; waiting.pop_front()) {
        Interest* interest = stream.interests.find(waiting.front().second);
        if (!interest || interest->serial != waiting.front().first) continue;
        interest->open = true;
        add(*interest);
    }
    tell(wanting, [keyspace](Listener& one) { one.on_open(keyspace); });
}

void Channel::on_peer_down(NodeId node) {
    for (auto& [keyspace, stream] : streams_)
        if (stream.link.id && stream.link.target == node) lose(keyspace, stream, {});
}

void Channel::lose(KeyspaceId keyspace, Stream& stream, NodeId hint) {
    std::vector<uint64_t> open;
    stream.link = {};
    for (auto& [filter, interest] : stream.interests) {
        stream.link.added.insert(stream.link.added.end(), filter);
        interest.serial = 0;
        if (std::exchange(interest.open, false))
            open.insert(open.end(), interest.subscriptions.begin(), interest.subscriptions.end());
    }
    stream.hint = hint;
    stream.retry_at = shard_.clock().now() + kRetryInterval;
    lost_.add(!open.empty());
    tell(open, [keyspace](Listener& one) { one.on_lost(keyspace); });
}

}  // namespace asterias::feed
