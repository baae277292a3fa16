// A member of a Raft group that lies (Lamport, Shostak and Pease, 1982). Every member runs the
// product's core; the lie is made in the messages that one of them sends.
#include <algorithm>

#include "lab/experiments/experiments.h"
#include "lab/world/checkers.h"
#include "lab/world/raft_member.h"
#include "lab/world/swarm.h"

namespace asterias::lab {
namespace {

constexpr std::string_view kWritten = "pay-ann", kForged = "pay-eve";

class Suspect : public RaftMember {
public:
    using RaftMember::RaftMember;

    auto take_messages() {
        auto envelopes = RaftMember::take_messages();
        for (auto& envelope : envelopes) {
            auto* append = std::get_if<raft::AppendRequest>(&envelope.message.body);
            if (append && envelope.to == deceived) std::ranges::for_each(append->entries, forge);
        }
        return envelopes;
    }

    NodeId deceived;  // the member to which this one lies, if any

private:
    // The checksum is right, because the liar makes it.
    static void forge(raft::Entry& entry) {
        if (entry.kind == raft::EntryKind::Effects)
            entry = wire::make_entry(GroupId(1), entry.term, entry.index, entry.kind,
                                     Bytes::copy(kForged));
    }
};

void run_one_write(Lab& lab, bool lies) {
    const std::string title = lies ? "Raft, the leader lies" : "Raft, all members are honest";
    Network net(lab, title);
    Swarm<Suspect> swarm(net, [&](NodeId member) { return Suspect(net, member, {}); });
    swarm.start(RaftMember::kTickInterval, Ticks::Staggered);
    const peer::Members& members = net.members();
    auto leader = members.end();
    while (leader == members.end()) {
        net.run_for(seconds(1));
        leader = std::ranges::find_if(members, [&](NodeId each) { return swarm[each].leads(); });
    }
    const NodeId deceived = *leader == members.back() ? members.front() : members.back();
    swarm.act(*leader, [&](Suspect& member) {
        if (lies) member.deceived = deceived;
        member.propose(peer::Value(kWritten));
    });
    net.run_for(seconds(1));

    Table& table = lab.report.table(title, {"member", "is", "has committed"});
    OneOrder order;
    for (const NodeId member : members) {
        const auto values = swarm[member].delivered();
        for (size_t i = 0; i < values.size(); ++i)
            order.delivered(member, i, values[i]);
        const std::string committed = joined({values.begin(), values.end()});
        net.show(member, committed);
        table.add({name_of(member), member == *leader ? "leader" : "follower", committed});
    }
    net.check(OneOrder::kRule, order.violation(), !lies);
}

}  // namespace

void run_byzantine(Lab& lab) {
    run_one_write(lab, false);
    run_one_write(lab, true);
    lab.report.notes.emplace_back(
        "A follower checks the term and the index of an entry, and believes its content. So one "
        "liar is enough, and no member notices.");
}

}  // namespace asterias::lab
