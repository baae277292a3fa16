// core/spread/broadcast.h: one notice to all members. A member remembers a notice for
// kRememberedTicks, and delivers it once in that time. The contract is that of core/peer.
#pragma once

#include <map>
#include <string_view>
#include <variant>

#include "core/peer/peer.h"

namespace asterias::spread {

using NoticeId = TaggedId<struct NoticeIdTag>;

struct Notice {
    static constexpr std::string_view kName = "notice";
    NoticeId id;  // unique among all members
    peer::Value body;
    uint32_t hops = 0;  // that it has made when it arrives
    WIRE_FIELDS(id, body, hops)
};
struct HeldNotice {
    Notice notice;  // as it is passed on
    uint32_t age = 0;
};
inline constexpr uint32_t kRememberedTicks = 600;
// A member that remembers so many notices takes no further one.
inline constexpr size_t kNoticesMax = 8192;

struct Pull {
    static constexpr std::string_view kName = "pull";
    std::vector<NoticeId> known;
    WIRE_FIELDS(known)
};

// Gossip. For some rounds after a notice has arrived, a member pushes it to random members.
class Rumor : public peer::Sender<std::variant<Notice, Pull>> {
public:
    struct Config {
        uint32_t fan_out = 3;
        uint32_t rounds = 16;
        bool pull = false;  // a member with nothing to push asks one member in each round
    };
    Rumor(NodeId self, Config config, peer::Sampler sampler);

    void broadcast(const Notice& notice) { on(self(), notice); }
    void receive(NodeId from, const Message& message);
    void tick();
    size_t remembered() const { return held_.size(); }
    [[nodiscard]] std::vector<Notice> take_delivered() { return std::exchange(delivered_, {}); }

private:
    void on(NodeId from, const Notice& notice);
    void on(NodeId from, const Pull& pull);

    Config config_;
    peer::Sampler sampler_;
    std::map<NoticeId, HeldNotice> held_;
    std::vector<Notice> delivered_;
};

struct Announce {
    static constexpr std::string_view kName = "announce";
    NoticeId id;
    WIRE_FIELDS(id)
};
struct Graft {
    static constexpr std::string_view kName = "graft";
    NoticeId id;
    WIRE_FIELDS(id)
};
struct Prune {
    static constexpr std::string_view kName = "prune";
    NoticeId id;  // of the duplicate
    WIRE_FIELDS(id)
};

// Plumtree. The first notice floods all links, and a link that brings a duplicate becomes lazy: it
// carries only announcements. The other links form a tree. If an announced notice does not arrive,
// the member grafts the lazy link back onto the tree. Without `prunes` it is plain flooding.
class Tree : public peer::Sender<std::variant<Notice, Announce, Graft, Prune>> {
public:
    Tree(NodeId self, peer::Members neighbours, bool prunes);

    // The links to new neighbours are eager.
    void set_neighbours(const peer::Members& neighbours);
    void broadcast(const Notice& notice) { on(self(), notice); }
    void receive(NodeId from, const Message& message);
    void tick();
    size_t remembered() const { return held_.size(); }
    [[nodiscard]] std::vector<Notice> take_delivered() { return std::exchange(delivered_, {}); }

private:
    struct Missing {
        peer::Members announcers;
        uint32_t age = 0;
    };
    void on(NodeId from, const Notice& notice);
    void on(NodeId from, const Announce& announce);
    void on(NodeId from, const Graft& graft);
    void on(NodeId from, const Prune& prune);
    void make_eager(NodeId neighbour);

    bool prunes_;
    peer::Members eager_, lazy_;
    std::map<NoticeId, HeldNotice> held_;
    std::map<NoticeId, Missing> missing_;
    std::vector<Notice> delivered_;
};

}  // namespace asterias::spread
