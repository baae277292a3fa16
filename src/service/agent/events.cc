#include "service/agent/events.h"

#include "base/text.h"
#include "core/peer/peer.h"
#include "service/agent/limits.def"

namespace asterias::agent {
namespace {

constexpr size_t kNoticeBytesMax = kEventBytesMax + 128;
constexpr uint32_t kRumorRounds = 6;  // 18 sends miss a given member with probability e^-18

enum Way : uint8_t { kTree, kGossip, kFlood };
constexpr std::array<std::string_view, 3> kWays{"tree", "gossip", "flood"};

uint64_t notice_in(const auto& message) {
    return std::visit(
        [](const auto& body) -> uint64_t {
            if constexpr (requires { body.id; }) return body.id.value;
            return 0;
        },
        message);
}

}  // namespace

Events::Events(Agent& agent, Ledger& ledger, Deliver deliver)
    : agent_(agent),
      ledger_(ledger),
      deliver_(std::move(deliver)),
      tree_(agent.self().id, {}, true),
      flood_(agent.self().id, {}, false),
      rumor_(agent.self().id, {.rounds = kRumorRounds}, [&agent] { return agent.sample(); }),
      delivered_(agent.metrics().counter("asterias_agent_events_total", "Events delivered.")) {
    agent.attach(Channel::Events, *this);
    agent.add_command("event",
                      {3, 3, [this](const Words& words, Reply reply) { reply(broadcast(words)); }});
}

void Events::drive(uint8_t way, const auto& step) {
    const auto run = [&](auto& core) {
        step(core);
        for (const auto& [to, message] : core.take_messages()) {
            if (to) ledger_.sent(notice_in(message));
            agent_.send(to, Channel::Events, static_cast<char>(way) + peer::encode(message).str());
        }
        for (const spread::Notice& notice : core.take_delivered()) {
            ledger_.arrived(notice.id.value, notice.hops);
            delivered_.add();
            agent_.metrics()
                .gauge("asterias_agent_last_event_milliseconds", "Unix time of the latest event.")
                .set(agent_.shard().clock().wall().millis());
            if (const auto event = members::decode<Event>(Bytes::copy(notice.body)))
                deliver_(*event);
        }
    };
    if (way == kGossip) return run(rumor_);
    spread::Tree& tree = way == kTree ? tree_ : flood_;
    tree.set_neighbours(agent_.neighbours());
    run(tree);
}

void Events::on_datagram(NodeId from, const Bytes& payload) {
    if (payload.empty() || payload[0] >= kWays.size() || payload.size() > kNoticeBytesMax) return;
    drive(payload[0], [&]<typename Core>(Core& core) {
        if (const auto message = peer::decode<typename Core::Message>(payload.suffix(1)))
            core.receive(from, *message);
    });
}

void Events::tick() {
    for (const Way way : {kTree, kGossip, kFlood})
        drive(way, [](auto& core) { core.tick(); });
}

Result<std::string> Events::broadcast(const Words& arguments) {
    const auto way = static_cast<uint8_t>(std::ranges::find(kWays, arguments[0]) - kWays.begin());
    const Event event{agent_.self().name, arguments[1], arguments[2]};
    if (way == kWays.size())
        return fail(Errc::InvalidArgument, "an event goes by tree, gossip or flood");
    if (event.name.empty() || without_controls(event.name) != event.name)
        return fail(Errc::InvalidArgument, "an event needs a name without control characters");
    if (event.name.size() + event.payload.size() > kEventBytesMax)
        return fail(Errc::Limit,
                    "the name and payload of an event have at most 1024 bytes "
                    "(agent-event-bytes-max). Share a file, and send its ID");
    if (tree_.remembered() + flood_.remembered() + rumor_.remembered() >= kEventsMax)
        return fail(Errc::Limit,
                    "the network carries at most 4096 events a minute (agent-events-max). Send "
                    "this one later");
    const spread::Notice notice{spread::NoticeId(agent_.shard().entropy().next()),
                                members::encode(event).str()};
    drive(way, [&](auto& core) { core.broadcast(notice); });
    return json::Object()
        .add("operation", to_string(notice.id))
        .add("members", agent_.living().size() + 1)
        .text();
}

}  // namespace asterias::agent
