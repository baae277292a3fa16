#include "facet/job/room.h"

#include <ranges>

#include "facet/names/path.h"

namespace asterias::job {
namespace {

bool allows_path(const Offer& offer, const std::string& path) {
    return std::ranges::any_of(offer.paths, [&](auto& top) { return names::is_under(path, top); });
}

bool could_run(const Host& host, const Demand& demand) {
    return host.offer.runs_programs && (demand.node == 0 || demand.node == host.node) &&
           demand.memory_bytes <= host.offer.memory_bytes &&
           std::ranges::all_of(demand.paths,
                               [&](auto& path) { return allows_path(host.offer, path); });
}

std::string mebibytes(uint64_t bytes) { return std::to_string(bytes / kMebibyte) + " MiB"; }

// As why_never(), by the nodes that have been heard.
std::string why_unfit(Store& store, const Demand& demand) {
    std::vector<const Offer*> offers;
    for (const Host& host : store.hosts() | std::views::values) {
        if (could_run(host, demand)) return {};
        if (host.offer.runs_programs && (demand.node == 0 || demand.node == host.node))
            offers.push_back(&host.offer);
    }
    if (offers.empty())
        return demand.node == 0 ? "no node runs programs; start asterias serve or dev with --jobs"
                                : "there is no node " + std::to_string(demand.node) +
                                      " that was started with --jobs";
    for (const std::string& path : demand.paths)
        if (std::ranges::none_of(offers, [&](auto* offer) { return allows_path(*offer, path); }))
            return "no node lets programs read " + path + "; add it to the setting jobs-paths";
    const uint64_t most = std::ranges::max(offers, {}, &Offer::memory_bytes)->memory_bytes;
    if (most >= demand.memory_bytes)
        return "no node has both the memory (jobs-memory) and all paths (jobs-paths) for it";
    return "it asks for " + mebibytes(demand.memory_bytes) +
           " of memory, and no node offers more " + "than " + mebibytes(most) +
           "; ask for less, or raise the setting jobs-memory";
}

}  // namespace

bool has_heard_all_nodes(Store& store) {
    const auto hosts = store.hosts() | std::views::values;
    return !store.head.members.empty() &&
           std::ranges::all_of(store.head.members, [&](uint64_t node) {
               return std::ranges::find(hosts, node, &Host::node) != hosts.end();
           });
}

bool is_open_to(const Host& host, const Demand& demand) {
    return host.has_lease && !host.is_silent && (!host.offer.is_drained || demand.erases) &&
           could_run(host, demand);
}

bool has_room(const Host& host, uint64_t memory_bytes) {
    return host.has_lease && host.holds.size() < host.offer.copies &&
           host.used_bytes() + memory_bytes <= host.offer.memory_bytes;
}

Host* choose_host(Store& store, const Program& program, const Copy& copy) {
    const Demand& demand = program.demand;
    Host* best = nullptr;
    std::tuple<bool, int64_t, uint64_t> best_rank;
    for (Host& host : store.hosts() | std::views::values) {
        if (!is_open_to(host, demand) || !(demand.erases || has_room(host, demand.memory_bytes)))
            continue;
        if (demand.on_every_node && host.node != copy.number) continue;
        // A copy that pauses before its next start keeps its place.
        const int64_t beside = std::ranges::count_if(program.copies, [&](const Copy& other) {
            return &other != &copy && other.node == host.node &&
                   (other.is_placed() || other.due_ms != 0);
        });
        if (demand.is_apart && beside > 0) continue;
        const std::tuple rank(host.node == copy.node, -beside,
                              host.offer.memory_bytes - host.used_bytes());
        if (best && rank <= best_rank) continue;
        best = &host;
        best_rank = rank;
    }
    return best;
}

std::string why_never(Store& store, const Demand& demand) {
    return has_heard_all_nodes(store) ? why_unfit(store, demand) : std::string();
}

std::string why_waiting(Store& store, const Demand& demand) {
    if (std::string unfit = why_unfit(store, demand); !unfit.empty())
        return has_heard_all_nodes(store) ? unfit : "not all nodes have answered, and " + unfit;
    bool is_any_open = false;
    for (const Host& host : store.hosts() | std::views::values) {
        if (!is_open_to(host, demand)) continue;
        is_any_open = true;
        if (demand.is_apart && has_room(host, demand.memory_bytes))
            return "each node with room has a copy already, and the copies must be apart";
    }
    if (!is_any_open) return "each node that could run it is down or drained";
    return "no node has room for it with " + mebibytes(demand.memory_bytes) +
           " (jobs-memory, jobs-copies-max); stop other programs, or add a node";
}

}  // namespace asterias::job
