#include "core/swim/swim.h"

#include <algorithm>
#include <bit>
#include <numeric>

#include "base/mutant.h"

namespace asterias::swim {
namespace {

constexpr size_t kUpdatesInMessage = 12;

auto rank_of(const Update& update) { return std::pair(update.incarnation, update.state); }

uint64_t hash_of(const Update& update) {
    if (update.is_gone()) return 0;
    const uint64_t rank = update.incarnation.value * 2 + static_cast<uint64_t>(update.state);
    return Prng(peer::position_of(update.member) + rank).next();
}

constexpr size_t kHelpers = 3;
constexpr int kSlownessMax = 8;
constexpr uint64_t kNackTicks = 2;
constexpr uint64_t kGreeting = 0;  // in the place of a probe
constexpr uint64_t kCallGoneTicks = 3 * kPeriodTicks;
constexpr uint64_t kReadAnywayTicks = 25 * kPeriodTicks;  // under churn, gossip never ends
constexpr uint64_t kReadAttempts = 5, kLastCalls = 4;
constexpr size_t kRelaysMax = 1024, kFarewells = 8;

}  // namespace

NodeId Roster::at(size_t index) const {
    return index < founders_->size() ? (*founders_)[index] : joined_[index - founders_->size()];
}

bool Roster::knows(NodeId member) const {
    return entries_.contains(member) ||
           std::binary_search(founders_->begin(), founders_->end(), member);
}

Update Roster::of(NodeId member) const {
    const auto entry = entries_.find(member);
    return entry == entries_.end() ? Update{.member = member} : entry->second.update;
}

bool Roster::apply(const Update& update) {
    uint64_t& digest = digests_[update.member.value % digests_.size()];
    if (knows(update.member)) {
        const Update known = of(update.member);
        if (rank_of(update) <= rank_of(known)) return false;
        digest ^= hash_of(known);
    } else {
        if (update.is_gone() || size() >= kRosterSizeMax) return false;
        joined_.push_back(update.member);
    }
    digest ^= hash_of(update);
    Update& stored = entries_[update.member].update = update;
    if (!update.card.empty()) stored.card = Bytes::copy(update.card.view());
    return true;
}

void Roster::spread(const Update& update) {
    Entry& entry = entries_.at(update.member);
    queue_.erase({std::exchange(entry.sent, 0), update.member});
    entry.update.accuser = update.accuser;
    queue_.emplace(0, update.member);
}

void Roster::forget(const peer::Members& members) {
    for (const NodeId member : members)
        queue_.erase({entries_.extract(member).mapped().sent, member});
    std::erase_if(joined_, [&](NodeId each) { return std::ranges::binary_search(members, each); });
}

std::vector<Update> Roster::gossip(size_t bytes_max) {
    std::vector<Update> updates;
    for (; !queue_.empty() && updates.size() < kUpdatesInMessage; queue_.erase(queue_.begin())) {
        Update next = of(queue_.begin()->second);
        if (next.bytes_max() > bytes_max) break;
        bytes_max -= next.bytes_max();
        updates.push_back(std::move(next));
    }
    const auto repeats = static_cast<uint32_t>(std::bit_width(size())) + 2;
    for (const Update& update : updates)
        if (const uint32_t sent = ++entries_[update.member].sent; sent < repeats)
            queue_.emplace(sent, update.member);
    return updates;
}

uint64_t Roster::digest() const {
    uint64_t all = 0;
    for (const uint64_t each : digests_)
        all ^= each;
    return all;
}

std::vector<Update> Roster::differences(const std::vector<uint64_t>& digests, NodeId after) const {
    std::vector<Update> updates;
    if (digests.size() != digests_.size()) return updates;
    size_t bytes = 0;
    for (auto at = entries_.upper_bound(after); at != entries_.end(); ++at) {
        const size_t bucket = at->first.value % digests.size();
        if (digests[bucket] == digests_[bucket]) continue;
        bytes += at->second.update.bytes_max();
        if (bytes > kUpdatesBytesMax) break;
        updates.push_back(at->second.update);
    }
    return updates;
}

Core::Core(NodeId self, std::shared_ptr<const peer::Members> founders, bool lifeguard, Prng prng)
    : Sender(self),
      roster_(std::move(founders)),
      lifeguard_(lifeguard),
      prng_(prng),
      last_called_(self) {
    if (roster_.apply({.member = self})) roster_.spread({.member = self});
}

void Core::announce(Bytes card, Incarnation at_least) {
    const Update update{.member = self(),
                        .incarnation = std::max(at_least, roster_.of(self()).incarnation.next()),
                        .card = std::move(card)};
    if (roster_.apply(update)) roster_.spread(update);
}

Core::Message Core::greeting() const {
    return Ping{kGreeting, roster_.digest(), {roster_.of(self())}};
}

void Core::leave() {
    Update farewell = roster_.of(self());
    farewell.state = State::Left;
    left_in_pass_ = 0;
    for (size_t i = 0; i < std::min(kFarewells, others_living()); ++i)
        send(next_target(), Ping{++last_probe_, 0, {farewell}});
}

peer::Members Core::forget(uint64_t gone_ticks) {
    peer::Members members;
    for (const auto& [member, since] : gone_)
        if (now_ - since >= gone_ticks) members.push_back(member);
    for (const NodeId member : members)
        gone_.erase(member);
    roster_.forget(members);
    return members;
}

void Core::receive(NodeId from, const Message& message) {
    std::visit([&](const auto& body) { on(from, body); }, message);
}

void Core::tick() {
    ++now_;
    if (probe_.target && now_ == probe_.ask_helpers_at) ask_helpers();
    for (const auto& [id, relay] : relays_)
        if (lifeguard_ && now_ == relay.since + kNackTicks) send(relay.asker, Nack{relay.probe});
    std::erase_if(relays_,
                  [&](const auto& each) { return now_ > each.second.since + kPeriodTicks; });
    if (reading_.source && now_ >= reading_.asked_at + kPeriodTicks) ask_for_page();
    if (now_ % kCallGoneTicks == 0) call_one_gone();
    for (auto& [member, suspicion] : suspicions_)
        if (lifeguard_ && now_ + kLastCalls >= suspicion.since + timeout_ticks(suspicion) &&
            ++suspicion.last_calls <= kLastCalls)
            call(member);
    if (now_ < probe_.ends_at) return;
    end_probe();
    peer::Members expired;
    for (const auto& [member, suspicion] : suspicions_)
        if (lifeguard_ ? suspicion.last_calls > kLastCalls
                       : now_ >= suspicion.since + timeout_ticks(suspicion))
            expired.push_back(member);
    for (const NodeId member : expired)
        accuse(member, State::Dead);
    if (others_living() > 0) begin_probe();
}

// A stride that is coprime to the size visits every member once, without a shuffled list.
NodeId Core::next_target() {
    const size_t size = roster_.size();
    do {
        if (left_in_pass_ == 0) {
            left_in_pass_ = size;
            cursor_ = prng_.below(size);
            for (stride_ = prng_.between(1, size); std::gcd(stride_, size) != 1;)
                ++stride_;
        }
        --left_in_pass_;
        cursor_ = (cursor_ + stride_) % size;
    } while (roster_.at(cursor_) == self() || gone_.contains(roster_.at(cursor_)));
    return roster_.at(cursor_);
}

// So the sides of a cut find each other again, and a restarted member needs no address to join.
void Core::call_one_gone() {
    if (gone_.empty()) return;
    const auto next = gone_.upper_bound(last_called_);
    last_called_ = (next == gone_.end() ? gone_.begin() : next)->first;
    call(last_called_);
}

// The ping carries no gossip, which would mostly be wasted.
void Core::call(NodeId member) {
    send(member, Ping{++last_probe_, roster_.digest(), {roster_.of(member)}});
}

void Core::begin_probe() {
    const NodeId target = next_target();
    const auto slowness = static_cast<uint64_t>(slowness_);
    probe_ = {.id = ping(target),
              .target = target,
              .ask_helpers_at = now_ + slowness,
              .ends_at = now_ + slowness * kPeriodTicks};
}

void Core::ask_helpers() {
    peer::Members& helpers = probe_.silent_helpers;
    for (size_t draws = 0; draws < 4 * kHelpers && helpers.size() < kHelpers; ++draws) {
        const NodeId member = roster_.at(prng_.below(roster_.size()));
        if (member != self() && member != probe_.target && !peer::contains(helpers, member) &&
            roster_.of(member).state == State::Alive)
            helpers.push_back(member);
    }
    send_to_others(helpers, PingFor{probe_.id, probe_.target});
}

void Core::end_probe() {
    if (!probe_.target) return;
    if (!probe_.silent_helpers.empty()) change_slowness(+1);
    accuse(std::exchange(probe_.target, {}), State::Suspect);
}

void Core::accuse(NodeId member, State state) {
    if (!roster_.knows(member)) return;
    Update update = roster_.of(member);
    update.state = state;
    update.accuser = self();
    learn(update);
}

uint64_t Core::ping(NodeId target) {
    send(target, Ping{++last_probe_, roster_.digest(), news_for(target)});
    return last_probe_;
}

std::vector<Update> Core::news_for(NodeId member) {
    const Update known = roster_.of(member);
    if (!known.is_gone() && !(known.state == State::Suspect && lifeguard_))
        return roster_.gossip(kUpdatesBytesMax);
    std::vector<Update> updates = roster_.gossip(kUpdatesBytesMax - known.bytes_max());
    updates.push_back(known);
    return updates;
}

void Core::on(NodeId from, const Ping& ping) {
    for (const Update& update : ping.updates)
        learn(update);
    if (ping.probe == kGreeting) return send(from, Ack{kGreeting, {roster_.of(self())}});
    const bool has_gossip_ended = ping.updates.empty() && roster_.quiet();
    const bool is_accused = std::ranges::any_of(ping.updates, [this](const Update& update) {
        return update.member == self() && update.state != State::Alive;
    });
    if (is_accused) send(from, Ack{ping.probe, {roster_.of(self())}});
    send(from, Ack{ping.probe, news_for(from)});
    if (ping.digest != roster_.digest() && roster_.of(from).state != State::Left &&
        (has_gossip_ended || !roster_.knows(from) || now_ >= reading_.asked_at + kReadAnywayTicks))
        read_from(from);
}

void Core::read_from(NodeId source) {
    if (reading_.source) return;
    reading_ = {.source = source};
    ask_for_page();
}

void Core::ask_for_page() {
    reading_.asked_at = now_;
    if (++reading_.attempts > kReadAttempts)
        reading_.source = {};
    else
        send(reading_.source, Read{reading_.after, roster_.digests()});
}

void Core::on(NodeId from, const Read& read) {
    send(from, Page{read.after, roster_.differences(read.digests, read.after)});
}

void Core::on(NodeId from, const Page& page) {
    if (from != reading_.source || page.after != reading_.after) return;
    for (Update update : page.updates) {
        // After a cut, the other side holds this side for dead. Its members get time to refute.
        const bool is_doubted = update.state == State::Dead && roster_.knows(update.member) &&
                                !gone_.contains(update.member);
        if (is_doubted) {
            update.state = State::Suspect;
            update.accuser = {};
        }
        learn(update, is_doubted);
    }
    reading_.source = {};
    if (page.updates.empty() || page.updates.back().member <= page.after) return;
    reading_ = {.source = from, .after = page.updates.back().member};
    ask_for_page();
}

void Core::on(NodeId from, const Ack& ack) {
    for (const Update& update : ack.updates)
        learn(update);
    if (ack.probe == kGreeting) return read_from(from);
    if (const auto relay = relays_.extract(ack.probe))
        send(relay.mapped().asker, Ack{relay.mapped().probe, news_for(relay.mapped().asker)});
    if (ack.probe == probe_.id && std::exchange(probe_.target, {})) change_slowness(-1);
}

void Core::on(NodeId from, const PingFor& request) {
    if (relays_.size() < kRelaysMax) relays_[ping(request.target)] = {from, request.probe, now_};
}

void Core::on(NodeId from, const Nack& nack) {
    if (nack.probe == probe_.id) std::erase(probe_.silent_helpers, from);
}

// Also what others remember of an earlier run of this member.
void Core::refute(const Update& update) {
    const Update own = roster_.of(self());
    if (update.incarnation < own.incarnation) return;
    if (update.state == State::Alive && update.incarnation == own.incarnation &&
        update.card == own.card)
        return;
    if (MUTANT(swim_refuted_in_same_incarnation)) return;
    announce(own.card, update.incarnation.next());
    change_slowness(+1);
}

void Core::learn(const Update& update, bool spreads) {
    if (update.member == self()) return refute(update);
    if (roster_.apply(update)) {
        if (spreads) roster_.spread(update);
        if (update.is_gone())
            gone_.emplace(update.member, now_);
        else
            gone_.erase(update.member);
        changes_.push_back(update);
        suspicions_.erase(update.member);
        if (update.state == State::Suspect) suspicions_[update.member] = {now_, {update.accuser}};
        return;
    }
    if (!lifeguard_ || update.state != State::Suspect) return;
    const auto suspicion = suspicions_.find(update.member);
    if (suspicion == suspicions_.end() ||
        update.incarnation != roster_.of(update.member).incarnation)
        return;
    peer::Members& accusers = suspicion->second.accusers;
    if (accusers.size() > kHelpers || !update.accuser || peer::contains(accusers, update.accuser))
        return;
    accusers.push_back(update.accuser);
    roster_.spread(update);
}

void Core::change_slowness(int by) {
    if (lifeguard_) slowness_ = std::clamp(slowness_ + by, 1, kSlownessMax);
}

uint64_t Core::timeout_ticks(const Suspicion& suspicion) const {
    // From six times the shortest timeout down to it, by the logarithm of the accusers' number.
    constexpr uint64_t kPercent[kHelpers + 1] = {600, 350, 204, 100};
    const uint64_t shortest =
        (static_cast<uint64_t>(std::bit_width(roster_.size())) + 2) * kPeriodTicks;
    // A small network has fewer members that could accuse.
    if (!lifeguard_ || suspicion.accusers.size() >= others_living()) return shortest;
    return shortest * kPercent[suspicion.accusers.size() - 1] / 100;
}

}  // namespace asterias::swim
