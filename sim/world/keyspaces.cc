// An operator makes and drops keyspaces whose keys the workloads use all the time; and what is
// looked at: the catalogue while the run goes on, and whether all agree on it when it is over.
#include "sim/world/cluster.h"
#include "wire/json/json.h"

namespace asterias::sim {

void Cluster::divide(uint32_t at, std::string keyspace, uint32_t partitions) {
    const std::string order = "divide " + keyspace + " into " + std::to_string(partitions);
    say("operator on " + machines_[at]->name + ": " + order);
    process(at)->divide_keyspace(
        std::move(keyspace), partitions,
        [this, order](const std::string& fate) { say("operator: " + order + ": " + fate); });
}

bool Cluster::divide_at_birth() {
    const auto wanted = static_cast<uint32_t>(profile_.world.partitions.low);
    if (default_partitions_ == wanted) return true;
    if (now() < next_division_ || !ready({0})) return false;
    next_division_ = now() + seconds(2);
    divide(0, "default", wanted);
    return false;
}

void Cluster::change_keyspaces(const FaultEvent& event) {
    const uint32_t at = event.victims.front();
    Process* p = process(at);
    if (!all_were_ready_ || !world_.up(machines_[at]->index) || !p || !p->ready()) return;
    if (event.what == "divide") {
        if (!founded_.empty() && prng_.chance(0.25))
            return divide(at, founded_[prng_.below(founded_.size())],
                          static_cast<uint32_t>(prng_.between(1, 3)));
        // One that is born with many partitions keeps half of them at least.
        constexpr uint32_t kFew[] = {1, 2, 3, 4, 6, 16}, kQuarters[] = {2, 3, 4, 5, 6, 8};
        const auto born_with = static_cast<uint32_t>(profile_.world.partitions.low);
        return divide(at, "default",
                      born_with < 8 ? kFew[prng_.below(std::size(kFew))]
                                    : born_with * kQuarters[prng_.below(std::size(kQuarters))] / 4);
    }
    const bool create = event.what == "create", force = event.what == "force";
    const std::string name = keyspaces_[prng_.below(keyspaces_.size())];
    // 0: as many as is usual. Fewer would not outlast a node that is killed for good.
    const auto copies = static_cast<uint32_t>(create && !sizes_.nodes_change ? prng_.below(4) : 0);
    const std::string text = (create  ? "create "
                              : force ? "drop with its keys "
                                      : "drop ") +
                             name + (copies ? " copies=" + std::to_string(copies) : "");
    const auto judged = force ? dropping_(name) : nullptr;
    say("operator on " + machines_[at]->name + ": " + text);
    p->change_keyspace(create, force, name, copies,
                       [this, create, force, text, judged](std::string fate) {
                           say("operator: " + text + ": " + fate);
                           if (judged) judged(fate.starts_with("Conflict"));
                           const bool done = json::parse_or_null(fate).boolean("done");
                           const bool kept = fate.contains("Delete the keys first");
                           const std::string what = done   ? (create  ? "created"
                                                              : force ? "forced"
                                                                      : "dropped")
                                                    : kept ? "kept"
                                                           : "other";
                           world_.faults().hit("keyspaces." + what);
                       });
}

// It is one record, changed one step after the other: each generation is the same for all, and no
// node goes back to an earlier one.
void Cluster::look_at_catalogue(uint32_t i, const CatalogueView& seen) {
    if (!seen.generation) return;
    const std::string name = machines_[i]->name + ": catalogue " + std::to_string(seen.generation);
    const auto [it, fresh] = catalogues_.try_emplace(seen.generation, seen.digest);
    if (!fresh && it->second != seen.digest) breach(name + " is another than elsewhere");
    if (fresh && std::next(it) == catalogues_.end()) {
        const size_t before = std::exchange(default_partitions_, seen.partitions);
        if (faults_on_ && before != seen.partitions)
            world_.faults().hit(before < seen.partitions ? "keyspaces.split" : "keyspaces.merged");
    }
    uint64_t& newest = generations_[{machines_[i]->boots, i}];
    if (seen.generation < newest) breach(name + " behind " + std::to_string(newest));
    newest = seen.generation;
}

// `there`: the groups that all agree on; empty: no such thing.
std::string Cluster::keyspaces_settled(const std::vector<uint32_t>& nodes,
                                       std::vector<GroupId>& there) const {
    uint64_t generation = 0;
    for (const uint32_t i : nodes) {
        const Process* p = process(i);
        if (!p || !p->ready()) return machines_[i]->name + " is not up";
        CatalogueView view = p->catalogue();
        if (view.unsettled) return machines_[i]->name + " knows a keyspace on its way";
        if (generation && view.generation != generation)
            return machines_[i]->name + " knows another catalogue than the others";
        generation = view.generation;
        there = std::move(view.with_rings);
    }
    return {};
}

}  // namespace asterias::sim
