#include "service/agent/site.h"

#include "core/peer/peer.h"

namespace asterias::agent {
namespace {
constexpr size_t kSeats = 2;
constexpr uint64_t kElectionTicks = 10;
// A new agent elects itself until it hears of the others, and should not tell all members so.
constexpr uint64_t kRoundsToOffice = 3;
constexpr uint64_t kReachesServers = uint64_t{1} << 48;
}  // namespace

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
