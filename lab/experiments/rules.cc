// The safety rules of the quorum ring. Each has a trial that brings about the situation in which
// it matters, and judges by answers and disks alone.
#include <algorithm>

#include "lab/experiments/experiments.h"
#include "lab/world/checkers.h"
#include "lab/world/ring_cluster.h"

namespace asterias::lab {
namespace {

using Values = std::vector<std::string>;
constexpr size_t kMembers = 5;
constexpr Duration kConvergence = seconds(15);

Violation expect(Values found, Values wanted) {
    std::sort(found.begin(), found.end());
    std::sort(wanted.begin(), wanted.end());
    if (found == wanted) return {};
    return "found [" + joined(found) + "] instead of [" + joined(wanted) + "]";
}

// A ring, and one key with the owners a, b and c. The members d and e can stand in.
struct Trial {
    explicit Trial(Network& network, quorum::Config config = {})
        : net(network),
          ring(net, std::move(config)),
          key("k" + std::to_string(net.prng().below(1000))) {
        const peer::Members order = ring_of(net.members())->walk(key, kMembers);
        std::tie(a, b, c, d, e) = std::tie(order[0], order[1], order[2], order[3], order[4]);
    }

    quorum::Answer put(NodeId at, const std::string& value, const crdt::VectorClock& context = {}) {
        return ring.put(at, {key, value, context});
    }
    void overwrite(const std::optional<std::string>& value) {
        ring.put(a, {key, value, ring.get(a, {key}).context});
    }
    void heal() {
        net.cut({});
        net.run_for(kConvergence);
    }
    Violation owners_hold(const Values& wanted) const {
        for (const NodeId owner : ring.owners(key)) {
            if (auto wrong = expect(ring.copy(owner, key).values({}), wanted))
                return name_of(owner) + ": " + *wrong;
            if (ring.copy(owner, key) != ring.copy(a, key))
                return "the copies of the owners differ";
        }
        return {};
    }
    // c keeps "old", while a and b have "new".
    void leave_c_behind() {
        put(a, "old");
        net.cut({c});
        overwrite("new");
        net.cut({});
    }

    Network& net;
    RingCluster ring;
    quorum::Key key;
    NodeId a, b, c, d, e;
};

Violation dots_are_unique(Network& net) {
    Trial t(net);
    t.put(t.a, "before");
    net.crash({t.a});
    t.ring.restart(t.a, {});
    t.put(t.a, "after");
    t.heal();
    return t.owners_hold({"before", "after"});
}

Violation siblings_are_bounded(Network& net) {
    Trial t(net);
    crdt::VectorClock contexts[2];
    for (int i = 0; i < 1000; ++i) {
        const quorum::Answer answer = t.put(t.a, std::to_string(i), contexts[i % 2]);
        if (answer.values.size() > 2) return "two clients left [" + joined(answer.values) + "]";
        contexts[i % 2] = answer.context;
    }
    return t.owners_hold({"998", "999"});
}

Violation unseen_writes_stay(Network& net) {
    Trial t(net);
    const crdt::VectorClock context = t.put(t.a, "seen").context;
    t.put(t.b, "unseen", context);
    t.put(t.c, "late", context);
    return t.owners_hold({"unseen", "late"});
}

// The key is deleted while `absent` holds its value, and stays away for longer than the grace time.
Violation stays_deleted(Trial& t, NodeId absent) {
    t.net.crash({absent});
    t.heal();
    t.overwrite(std::nullopt);
    t.heal();
    t.ring.restart(absent, t.ring.disk(absent));
    t.heal();
    if (auto back = t.owners_hold({})) return back;
    for (const NodeId member : t.net.members())
        if (!t.ring.disk(member).copies.empty())
            return name_of(member) + " keeps the tombstone for ever";
    return {};
}

Violation tombstones_wait(Network& net) {
    Trial t(net);
    t.put(t.a, "deleted");
    return stays_deleted(t, t.c);
}

Violation hints_do_not_resurrect(Network& net) {
    Trial t(net);
    net.cut({t.d, t.e});
    t.put(t.d, "deleted");
    return stays_deleted(t, t.e);
}

Violation expiry_is_absolute(Network& net) {
    Trial t(net);
    net.cut({t.c});
    t.ring.put(t.a, {.key = t.key, .value = "brief", .time_to_live = 2 * kConvergence + kTick});
    net.run_for(kConvergence);
    t.heal();
    if (auto early = expect(t.ring.get(t.c, {t.key, 1}).values, {"brief"})) return early;
    net.run_for(kTick);
    return expect(t.ring.get(t.c, {t.key, 1}).values, {});
}

Violation stand_ins_are_named(Network& net) {
    Trial t(net);
    net.cut({t.a, t.d});
    const quorum::Answer answer = t.put(t.a, "sloppy");
    if (answer.reached && answer.owners == 1 && answer.stand_ins == 1) return {};
    return "one owner was reachable, but the answer counts " + std::to_string(answer.owners);
}

Violation hints_are_durable(Network& net) {
    Trial t(net, {.hints_max = 1, .compare_ticks = 0});
    net.cut({t.d, t.e});
    t.put(t.d, "hinted");
    for (int i = 0; i < 20; ++i)
        t.ring.put(t.d, {"other" + std::to_string(i), "value"});
    net.crash({t.d, t.e});
    for (const NodeId stand_in : {t.d, t.e}) {
        if (t.ring.disk(stand_in).hints.size() > 1)
            return name_of(stand_in) + " holds too many hints";
        t.ring.restart(stand_in, t.ring.disk(stand_in));
    }
    t.heal();
    return t.owners_hold({"hinted"});
}

Violation one_read_repairs(Network& net) {
    Trial t(net, {.compare_ticks = 0});
    t.leave_c_behind();
    const quorum::Versions before = t.ring.copy(t.a, t.key);
    t.ring.get(t.a, {t.key});
    net.run_for(kTick);
    if (t.ring.copy(t.a, t.key) != before) return "a read has made a new version";
    return t.owners_hold({"new"});
}

Violation equal_trees(Network& net) {
    Trial t(net);
    net.cut({t.c});
    t.put(t.a, "missed");
    t.overwrite("new");
    t.heal();
    const uint64_t before = net.sent(quorum::Leaf::kName);
    t.heal();
    if (auto wrong = t.owners_hold({"new"})) return wrong;
    return unless_zero(net.sent(quorum::Leaf::kName) - before, "leaves sent between equal copies");
}

// n5 joins and n1 leaves while a client writes.
Violation ring_changes_keep_writes(Network& net) {
    const peer::Members& all = net.members();
    const auto before = ring_of({all.begin(), all.end() - 1}),
               after = ring_of({all.begin() + 1, all.end()});
    RingCluster ring(net, {.placement = {before}, .compare_ticks = 0});
    Values keys;
    for (int i = 0; i < 60; ++i) {
        if (i == 30) ring.place({before, after});
        keys.push_back("k" + std::to_string(i));
        ring.put(net.any_of(all), {keys.back(), keys.back()});
    }
    net.run_for(kConvergence);
    ring.place({after});
    net.crash({kFirst});
    for (const quorum::Key& key : keys)
        if (auto lost = expect(ring.get(all.back(), {key, 1}).values, {key})) return lost;
    return {};
}

Violation copies_converge(Network& net) {
    Trial t(net);
    t.leave_c_behind();
    t.heal();
    return t.owners_hold({"new"});
}

// A cart is a string with one character for each item. A client reads it, unites the siblings, and
// writes it back with one more item.
std::string united(const Values& carts) {
    const std::string all = joined(carts, "");
    const std::set<char> items(all.begin(), all.end());
    return {items.begin(), items.end()};
}

Violation no_update_is_lost(Network& net) {
    Trial t(net);
    net.disturb(kUsualFaults);
    std::string acknowledged;
    for (char item = 'a'; item <= 'z'; ++item) {
        if (net.prng().chance(0.3)) net.cut(net.draw(kUsualFaults.cut, {}));
        const NodeId at = net.any_of(net.members());
        if (net.prng().chance(0.2)) t.ring.restart(at, t.ring.disk(at));
        const quorum::Answer read = t.ring.get(at, {t.key});
        if (t.put(at, united(read.values) + item, read.context).reached) acknowledged += item;
    }
    net.disturb({});
    t.heal();
    const Values carts = t.ring.copy(t.a, t.key).values({});
    if (std::ranges::includes(united(carts), acknowledged)) return t.owners_hold(carts);
    return "the cart holds " + united(carts) + " of " + acknowledged;
}

Violation sessions_do_not_go_back(Network& net) {
    Trial t(net, {.compare_ticks = 0});
    t.leave_c_behind();
    return expect(t.ring.get(t.c, {t.key, 1, t.ring.copy(t.a, t.key).seen}).values, {"new"});
}

Violation damage_does_not_spread(Network& net) {
    Trial t(net);
    t.put(t.a, "intact");
    net.crash({t.c});
    quorum::Durable disk = t.ring.disk(t.c);
    disk.copies.at(t.key).versions.siblings.begin()->second.value = "damaged";
    t.ring.restart(t.c, std::move(disk));
    if (auto wrong = expect(t.ring.get(t.c, {t.key}).values, {"intact"})) return wrong;
    t.heal();
    return t.owners_hold({"intact"});
}

struct Rule {
    const char *text, *situation;
    Violation (*trial)(Network&);
};
constexpr Rule kRules[] = {
    {"a dot is used once", "an owner loses its disk", dots_are_unique},
    {"only concurrent writes are siblings", "two clients alternate 1,000 writes",
     siblings_are_bounded},
    {"a write replaces only what it has seen", "a write with an old context", unseen_writes_stay},
    {"a tombstone waits for all owners", "an owner misses a deletion", tombstones_wait},
    {"a value expires everywhere at once", "a copy arrives late", expiry_is_absolute},
    {"an answer counts stand-ins separately", "two of three owners are cut off",
     stand_ins_are_named},
    {"hints are durable and bounded", "the stand-ins restart", hints_are_durable},
    {"a hint does not outlive a tombstone", "a stand-in misses a deletion", hints_do_not_resurrect},
    {"one read repairs a stale copy", "an owner is stale, and a client reads", one_read_repairs},
    {"equal copies have equal trees", "owners reach a state in different ways", equal_trees},
    {"a change of the ring loses no write", "one member joins, and one leaves",
     ring_changes_keep_writes},
    {"copies converge without reads", "an owner is stale, and no client reads", copies_converge},
    {"no update is lost", "a cart is filled under random faults", no_update_is_lost},
    {"a session does not go back in time", "a session moves to a stale owner",
     sessions_do_not_go_back},
    {"a damaged copy is not merged", "a value changes on a disk", damage_does_not_spread},
};

}  // namespace

void run_rules(Lab& lab) {
    Table& table = lab.report.table("Trials on a ring of 5 members with N=3, R=2, W=2",
                                    {"situation", "messages"});
    for (const Rule& rule : kRules) {
        Network net(lab, rule.situation, kMembers);
        net.check(rule.text, rule.trial(net));
        table.add({rule.situation, net.sent()});
    }
}

void run_lost_update(Lab& lab) {
    const auto [n, r, w] = lab.settings.quorums;
    Table& table = lab.report.table("Two clients read the same cart, and each adds an item",
                                    {"conflicts", "acknowledged", "a later read returns", "lost"});
    for (const bool vectors : {false, true}) {
        const char* name = vectors ? "version vectors" : "last writer wins";
        Network net(lab, name);
        using enum quorum::Conflicts;
        RingCluster ring(net, {.placement = {.copies = n},
                               .conflicts = vectors ? KeepSiblings : LastWriterWins});
        ring.put(kFirst, {"cart", "bread", {}, n});
        const Values items = {"milk", "eggs"};
        const quorum::Answer reads[] = {ring.get(NodeId(1), {"cart", r}),
                                        ring.get(NodeId(2), {"cart", r})};
        Values added;
        for (size_t i = 0; i < items.size(); ++i) {
            const std::string cart = joined(reads[i].values) + "+" + items[i];
            if (ring.put(NodeId(i + 1), {"cart", cart, reads[i].context, w}).reached)
                added.push_back(items[i]);
        }
        net.run_for(kTick);
        const std::string carts = joined(ring.get(NodeId(3), {"cart", r}).values, " and ");
        Values lost = added;
        std::erase_if(lost, [&](const std::string& item) { return carts.contains(item); });
        table.add({name, joined(added), carts, joined(lost)});
        net.check("no update is lost", unless_zero(lost.size(), "lost updates"), vectors);
    }
}

}  // namespace asterias::lab
