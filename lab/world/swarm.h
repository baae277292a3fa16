// lab/world/swarm.h: the driver of the laboratory, and what the experiments on overlays share.
#pragma once

#include <variant>

#include "lab/world/checkers.h"
#include "lab/world/network.h"

namespace asterias::lab {

// The driver of the laboratory. It holds one core for each member of a network, and carries ticks
// and messages to them as core/peer/peer.h asks. The network must not run after the swarm is
// destroyed.

// Whether all members tick at the same instant, or each at its own point of the period.
enum class Ticks : uint8_t { Together, Staggered };

template <typename Core>
class Swarm {
public:
    // Called after each step of a member, to take its outputs.
    using Observer = std::function<void(Core&)>;

    Swarm(Network& net, const auto& make, Observer observer = {})
        : net_(net), observer_(std::move(observer)) {
        for (const NodeId member : net.members())
            cores_.push_back(std::make_unique<Core>(make(member)));
        for (const NodeId member : net.members())
            flush(member);
    }
    Swarm(const Swarm&) = delete;

    const Core& operator[](NodeId member) const { return *cores_[member.value - 1]; }

    // Does nothing if the member is down.
    void act(NodeId member, const auto& action) {
        if (!net_.up(member)) return;
        Core& core = *cores_[member.value - 1];
        if constexpr (requires { core.set_time(WallTime()); })
            core.set_time(WallTime{net_.now() / microseconds(1)});
        action(core);
        flush(member);
    }

    void restart(Core core) {
        const NodeId member = core.self();
        cores_[member.value - 1] = std::make_unique<Core>(std::move(core));
        net_.revive(member);
        flush(member);
    }

    // Every member ticks once within each period from now on.
    void start(Duration period, Ticks ticks) {
        const auto last = static_cast<uint64_t>(period / milliseconds(1)) - 1;
        for (const NodeId member : net_.members())
            tick_after(milliseconds(ticks == Ticks::Together ? 1 : net_.prng().between(1, last)),
                       member, period);
    }

private:
    void tick_after(Duration delay, NodeId member, Duration period) {
        net_.after(delay, [this, member, period] {
            act(member, [](Core& core) { core.tick(); });
            tick_after(period, member, period);
        });
    }

    void flush(NodeId from) {
        Core& sender = *cores_[from.value - 1];
        if (observer_) observer_(sender);
        for (auto& envelope : sender.take_messages()) {
            const NodeId to = envelope.to;
            const auto kind = kind_of(envelope.message);
            net_.send(from, to, kind, [this, from, to, message = std::move(envelope.message)] {
                act(to, [&](Core& core) { core.receive(from, message); });
            });
        }
    }

    static std::string_view kind_of(const Core::Message& message) {
        if constexpr (requires { Core::kind_of(message); })
            return Core::kind_of(message);
        else
            return std::visit([](const auto& body) { return body.kName; }, message);
    }

    Network& net_;
    Observer observer_;
    std::vector<std::unique_ptr<Core>> cores_;
};

// What the experiments on overlays share: random graphs to start from, and a table of figures
// beside those of a reference simulation.

inline constexpr Duration kRound = seconds(1);

// The neighbours of each member. The graph is connected, its links go both ways, and nearly all
// members have `degree` of them.
class RandomGraph {
public:
    RandomGraph(Network& net, size_t degree);
    const peer::Members& operator[](NodeId member) const { return neighbours_[member.value]; }
    // The number of members that can be reached from `origin` in the network as it is now.
    size_t component(const Network& net, NodeId origin) const;

private:
    std::vector<peer::Members> neighbours_;
};

// Draws from all other members, living or not, as a perfect peer sampling service would.
peer::Sampler uniform_sampler(Network& net, NodeId self);

// Runs rounds until `done`, and returns their number, or not a number after `rounds_max`.
double rounds_until(Network& net, size_t rounds_max, const std::function<bool()>& done);

// Protocols that do not send again promise their results only if messages arrive in time.
inline bool links_are_sound(const Faults& faults) {
    return faults.loss == 0 && faults.reorder == 0;
}

class Figures {
public:
    // What an independent simulation has found without faults, by the number of members.
    using References = std::initializer_list<std::pair<size_t, double>>;

    Figures(Lab& lab, const std::string& title);
    // The columns for references appear if one of them applies to this run.
    void add(const std::string& name, double value, int decimals, References references = {});

private:
    const Settings& settings_;
    Table& table_;
};

}  // namespace asterias::lab
