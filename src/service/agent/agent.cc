#include "service/agent/agent.h"

#include <algorithm>

#include "base/ascii.h"
#include "core/peer/peer.h"

namespace asterias::agent {
namespace {

constexpr uint64_t kRings = 3;
constexpr Duration kGoneKept = std::chrono::hours(24);
constexpr uint64_t kSecond = seconds(1) / kTick, kMinute = 60 * kSecond;
constexpr Incarnation kIncarnationMax(uint64_t{1} << 62);

uint64_t place_on(uint64_t ring, NodeId member) {
    return peer::position_of(NodeId(peer::position_of(member) + ring));
}

void add_link(peer::Members& links, NodeId member) {
    if (!peer::contains(links, member)) links.push_back(member);
}

constexpr size_t kSeats = 2;
constexpr uint64_t kElectionTicks = 10;
// A new agent elects itself until it hears of the others, and should not tell all members so.
constexpr uint64_t kRoundsToOffice = 3;
constexpr uint64_t kReachesServers = uint64_t{1} << 48;

}  // namespace

std::map<NodeId, peer::Members> links_among(peer::Members members) {
    std::map<NodeId, peer::Members> links;
    for (uint64_t ring = 0; ring < kRings && members.size() > 1; ++ring) {
        std::ranges::sort(members, {}, std::bind_front(place_on, ring));
        NodeId before = members.back();
        for (const NodeId member : members) {
            add_link(links[member], before);
            add_link(links[std::exchange(before, member)], member);
        }
    }
    return links;
}

Agent::Agent(Surroundings around, Member self)
    : around_(std::move(around)),
      self_(members_[self.id] = self),
      prng_(shard().entropy().next()),
      swim_(self.id, std::make_shared<peer::Members>(), true, prng_.split()),
      envelopes_(around_.cipher, self_),
      streams_(shard(), around_.cipher, self_,
               [this](NodeId from, Channel channel, std::unique_ptr<Stream> stream) {
                   if (const auto part = channels_.find(channel); part != channels_.end())
                       part->second->on_stream(from, std::move(stream));
               }),
      sent_bytes_(metrics().counter("asterias_agent_sent_bytes_total", "Bytes in sent datagrams.")),
      refused_(metrics().counter("asterias_agent_refused_datagrams_total",
                                 "Datagrams with a wrong key, and repeated ones.")),
      suspicions_(metrics().counter("asterias_agent_suspicions_total", "Members suspected.")),
      deaths_(metrics().counter("asterias_agent_deaths_total", "Members declared dead.")) {
    // The time only saves a round: a member refutes any later incarnation of an earlier run.
    swim_.announce(card_of(self_),
                   Incarnation(std::max<int64_t>(0, shard().clock().wall().millis())));
    around_.mailbox.receive_with(std::bind_front(&Agent::receive, this));
    probe();
    tick();
}

port::Task<> Agent::close() {
    shard().timers().cancel(probe_timer_);
    shard().timers().cancel(tick_timer_);
    around_.mailbox.receive_with({});
    *is_open_ = false;
    channels_.clear();
    commands_.clear();
    swim_.leave();
    flush();
    for (Part* part : parts_)
        co_await part->close();
    co_await streams_.close();
}

void Agent::attach(Part& part) {
    if (std::ranges::count(parts_, &part) == 0) parts_.push_back(&part);
}

void Agent::attach(Channel channel, Part& part) {
    attach(part);
    channels_[channel] = &part;
}

void Agent::add_command(std::string name, Command command) {
    CHECK(!commands_.contains(name), "two parts have no command in common");
    commands_.emplace(std::move(name), std::move(command));
}

void Agent::run(Words words, Reply reply) {
    const std::string name = lower_case(words.front().substr(0, 64));
    words.erase(words.begin());
    const auto found = commands_.find(name);
    if (found == commands_.end())
        return reply(fail(Errc::InvalidArgument, "unknown command '" + name + "' of an agent"));
    const Command& command = found->second;
    if (words.size() < command.arguments_min || words.size() > command.arguments_max)
        return reply(fail(Errc::InvalidArgument, "wrong number of arguments for '" + name + "'"));
    command.run(words, std::move(reply));
}

const Member* Agent::member(NodeId id) const {
    const auto found = members_.find(id);
    return found == members_.end() ? nullptr : &found->second;
}

NodeId Agent::sample() { return living_.empty() ? NodeId() : living_[prng_.below(living_.size())]; }

const peer::Members& Agent::neighbours() {
    if (neighbours_) return *neighbours_;
    neighbours_.emplace();
    for (uint64_t ring = 0; ring < kRings && !living_.empty(); ++ring) {
        const uint64_t own = place_on(ring, self_.id);
        const auto [next, before] = std::ranges::minmax(
            living_, {}, [&](NodeId other) { return place_on(ring, other) - own; });
        add_link(*neighbours_, next);
        add_link(*neighbours_, before);
    }
    return *neighbours_;
}

void Agent::announce(const Member& self) {
    if (card_of(self) == card_of(self_)) return;
    self_ = self;
    ++version_;
    swim_.announce(card_of(self_), {});
}

void Agent::accept(std::unique_ptr<port::Connection> connection) {
    streams_.accept(std::move(connection));
}

std::unique_ptr<Stream> Agent::open(NodeId to, Channel channel) {
    return streams_.open(member(to), channel);
}

void Agent::send(NodeId to, Channel channel, std::string_view payload) {
    // Behind NAT, an agent may not reach its own address.
    if (to == self_.id) {
        return shard().post([this, channel, is_open = is_open_, bytes = Bytes::copy(payload)] {
            if (*is_open && channels_.contains(channel))
                channels_[channel]->on_datagram(self_.id, bytes);
        });
    }
    const Member* known = member(to);
    const Member* latest = sender_ && sender_->id == to ? &*sender_ : known;
    if (!latest) return;
    post((known ? known : latest)->address,
         envelopes_.seal(channel == Channel::Members ? to.value : latest->life, channel, payload));
}

void Agent::post(const port::Address& to, const Bytes& datagram) {
    sent_bytes_.add(datagram.size());
    around_.mailbox.send(to, datagram.view());
}

void Agent::receive(const port::Address& from, std::string_view datagram) {
    const auto opened = envelopes_.open(datagram);
    if (!opened) {
        refused_.add();
        if (opened.error().code == Errc::AlreadyExists || ticks_ < next_complaint_) return;
        next_complaint_ = ticks_ + kMinute;
        return log().warn("a datagram from " + from.describe() +
                          " was dropped: " + opened.error().context);
    }
    sender_ = Member{.id = opened->sender, .life = opened->life, .address = from};
    if (opened->channel == Channel::Members)
        receive_membership(opened->sender, opened->payload);
    else if (const auto part = channels_.find(opened->channel);
             part != channels_.end() && opened->payload.size() <= kPayloadBytesMax)
        part->second->on_datagram(opened->sender, opened->payload);
    sender_.reset();
}

void Agent::receive_membership(NodeId from, const Bytes& payload) {
    auto message = peer::decode<swim::Core::Message>(payload);
    if (!message) return;
    std::visit(
        [this](auto& body) {
            if constexpr (requires { body.updates; })
                std::erase_if(body.updates, [this](const auto& each) { return !is_sound(each); });
        },
        *message);
    swim_.receive(from, *message);
    flush();
}

bool Agent::is_sound(const swim::Update& update) const {
    if (update.state > swim::State::Left || update.incarnation > kIncarnationMax ||
        update.card.size() > swim::kCardBytesMax)
        return false;
    const auto described = member_of(update.card);
    return described && described->id == update.member;
}

void Agent::flush() {
    for (const swim::Update& update : swim_.take_changes()) {
        Member next = *member_of(update.card);
        next.state = static_cast<Member::State>(update.state);
        if (const Member* known = member(next.id);
            known && known->is_living() && known->life != next.life) {
            Member earlier = *known;
            earlier.state = Member::State::Left;
            note(std::move(earlier));
        }
        note(std::move(next));
    }
    for (const auto& [to, message] : swim_.take_messages())
        send(to, Channel::Members, peer::encode(message).view());
}

void Agent::note(Member next) {
    const auto place = std::ranges::lower_bound(living_, next.id);
    const bool was_living = place != living_.end() && *place == next.id;
    Member& now = members_[next.id];
    now = std::move(next);
    now.is_super_peer &= now.is_living();
    ++version_;
    if (now.state == Member::State::Suspect) suspicions_.add();
    if (now.is_living() == was_living) return;
    if (now.state == Member::State::Dead) deaths_.add();
    was_living ? living_.erase(place) : living_.insert(place, now.id);
    neighbours_.reset();
    log().info(now.name + " at " + now.address.describe() + ": " + std::string(name_of(now.state)));
    for (Part* part : parts_)
        part->on_member(now);
}

// Missed ticks are not made up for, so an agent that was held up accuses no other.
void Agent::probe() {
    probe_timer_ =
        shard().timers().after(around_.probe_interval / swim::kPeriodTicks, [this] { probe(); });
    swim_.tick();
    flush();
}

void Agent::tick() {
    tick_timer_ = shard().timers().after(kTick, [this] { tick(); });
    if (++ticks_ % (living_.empty() ? kSecond : 10 * kSecond) == 0) greet();
    if (ticks_ % kMinute == 0)
        for (const NodeId id :
             swim_.forget(kGoneKept / around_.probe_interval * swim::kPeriodTicks))
            version_ += members_.erase(id);
    for (Part* part : parts_)
        part->tick();
}

void Agent::join(std::vector<port::Address> seeds) {
    seeds_ = std::move(seeds);
    greet();
}

void Agent::greet() {
    for (const port::Address& seed : seeds_) {
        if (const Member* known = member(id_of(seed)); known && known->is_living()) continue;
        post(seed, envelopes_.seal(0, Channel::Members, peer::encode(swim_.greeting()).view()));
        if (living_.empty() && ticks_ % kMinute == 3 * kSecond)
            log().warn("no agent answers at " + seed.describe() +
                       ". Check that one runs there with the same key, and that UDP reaches it");
    }
}

Site::Site(Agent& agent)
    : agent_(agent),
      seniority_(~static_cast<uint64_t>(agent.shard().clock().wall().millis()) % kReachesServers),
      election_(agent.self().id, {seniority_, kSeats}, [this] {
          return others_.empty() ? NodeId()
                                 : others_[agent_.shard().entropy().next() % others_.size()];
      }) {
    agent.attach(Channel::Sites, *this);
}

void Site::set_reaches_servers(bool reaches) {
    election_.set_fitness(seniority_ + (reaches ? kReachesServers : 0));
}

bool Site::speaks() const {
    const peer::Members elected = election_.elected();
    return agent_.self().is_super_peer && !elected.empty() && elected.front() == agent_.self().id;
}

bool Site::is_here(const Member* member) const {
    return member && member->is_living() && member->site == agent_.self().site;
}

void Site::on_datagram(NodeId from, const Bytes& payload) {
    auto message = peer::decode<gossip::SuperPeers::Message>(payload);
    if (!message) return;
    std::erase_if(std::get<gossip::Claims>(*message).claims,
                  [this](const auto& claim) { return !is_here(agent_.member(claim.member)); });
    election_.receive(from, *message);
    flush();
}

void Site::tick() {
    if (++ticks_ % kElectionTicks != 0) return;
    if (std::exchange(version_, agent_.version()) != agent_.version()) {
        others_.clear();
        super_peers_.clear();
        for (const auto& [id, member] : agent_.members()) {
            if (!is_here(&member)) continue;
            if (id != agent_.self().id) others_.push_back(id);
            if (member.is_super_peer) super_peers_.push_back(id);
        }
    }
    election_.tick();
    flush();
    Member self = agent_.self();
    rounds_elected_ = peer::contains(election_.elected(), self.id) ? rounds_elected_ + 1 : 0;
    self.is_super_peer = rounds_elected_ >= kRoundsToOffice;
    agent_.announce(self);
}

void Site::flush() {
    for (const auto& [to, message] : election_.take_messages())
        agent_.send(to, Channel::Sites, peer::encode(message).view());
}

}  // namespace asterias::agent
