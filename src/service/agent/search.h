// service/agent/search.h: the commands that find agents by their attributes, by asking the index of
// the super peers or the members themselves.
#pragma once

#include "core/spread/search.h"
#include "service/agent/agent.h"
#include "service/agent/calls.h"
#include "service/agent/catalogue.h"
#include "wire/members.h"

namespace asterias::agent {

// Each agent reports its attributes to the super peers of its site, at once if the user has changed
// them and else each minute. The command `find.index CONDITIONS` asks one super peer of each site,
// and counts the members that no index has covered. Threading: one shard.
class Index final : public Part {
public:
    // The references outlive this.
    Index(Agent& agent, Ledger& ledger, const Catalogue& catalogue, const Site& site);

private:
    struct Report {
        uint64_t life = 0, number = 0;
        Words attributes;
        WIRE_FIELDS(life, number, attributes)
    };
    struct Question {
        std::string conditions;
        NodeId after;
        WIRE_FIELDS(conditions, after)
    };
    using Message = std::variant<Report, Question>;
    struct Search;

    void tick() override;
    void on_member(const Member& member) override { informed_.erase(member.id); }
    std::optional<Bytes> serve(NodeId from, uint64_t operation, const Bytes& bytes);
    std::optional<Bytes> look_up(const Question& question) const;
    void find(const Words& arguments, Reply reply);
    void ask(std::shared_ptr<Search> search, peer::Members super_peers, NodeId after);

    Agent& agent_;
    Ledger& ledger_;
    const Catalogue& catalogue_;
    const Site& site_;
    Calls calls_;
    std::map<NodeId, Report> reports_;
    std::set<NodeId> informed_;  // super peers that have the latest report, or are being sent it
    uint64_t ticks_ = 0, version_ = 0;
};

// The commands `find.flood|find.walk CONDITIONS TTL WAIT_MS`, which ask the members themselves. A
// flood finds all within its TTL, and walkers find one. A search ends when no hit has arrived for
// WAIT_MS. Threading: one shard.
class Finder final : public Part {
public:
    // The references outlive this.
    Finder(Agent& agent, Ledger& ledger, const Catalogue& catalogue);

private:
    struct Open {
        Reply reply;
        bool floods;
        Duration wait, quiet{};
        std::set<NodeId> found{};
    };
    void on_datagram(NodeId from, const Bytes& payload) override;
    void tick() override;
    Result<void> begin(bool floods, const Words& arguments, const Reply& reply);
    void flush();

    Agent& agent_;
    Ledger& ledger_;
    spread::Search core_;
    Calls hits_;  // a query reaches a member on several ways, but its hit has only one
    std::map<uint64_t, Open> open_;
};

}  // namespace asterias::agent
