#include "service/cluster/regions/distances.h"

#include <deque>

#include "service/cluster/calls.h"
#include "service/node/shard/link_calls.h"
#include "service/node/shard/node_shard.h"

namespace asterias::node {
namespace {

constexpr Duration kProbeInterval = seconds(5), kFirstProbeInterval = milliseconds(250);
constexpr Duration kProbeTime = seconds(2);
// The distance is the shortest of these round trips, because a busy node only adds to it.
constexpr size_t kProbesKept = 6;

// `access` outlives the task.
port::Task<std::optional<Duration>> probe(ClusterAccess& access, NodeId node) {
    const Instant asked = access.now();
    const auto answer =
        co_await access.first().link_calls().call(node, rpc::Lane::Normal, kClock, {}, kProbeTime);
    co_return answer ? std::optional(access.now() - asked) : std::nullopt;
}

// Returns the connected nodes of each other region.
std::map<std::string, std::vector<NodeId>> remote_nodes(ClusterAccess& access,
                                                        const catalogue::Catalogue& known) {
    std::map<std::string, std::vector<NodeId>> nodes;
    const catalogue::Member* own = known.find(access.self());
    for (const catalogue::Member& member : known.nodes) {
        if (!own || member.region.empty() || member.region == own->region) continue;
        std::vector<NodeId>& connected = nodes[member.region];
        if (access.first().endpoint().connected(member.node, rpc::Lane::Normal))
            connected.push_back(member.node);
    }
    return nodes;
}

}  // namespace

port::Task<> measure_distances(ClusterAccess& access) {
    std::map<std::string, std::deque<Duration>> recent;
    for (uint64_t turn = access.self().value; !access.closing(); ++turn) {
        const CataloguePtr known = access.catalogue();
        const auto remote = remote_nodes(access, *known);
        std::erase_if(recent, [&remote](const auto& one) { return !remote.contains(one.first); });
        std::vector<std::string> asked;
        std::vector<port::Task<std::optional<Duration>>> probes;
        for (const auto& [region, nodes] : remote) {
            if (nodes.empty()) continue;
            asked.push_back(region);
            probes.push_back(probe(access, nodes[turn % nodes.size()]));
        }
        const auto answers = co_await access.run_all(std::move(probes));
        for (size_t i = 0; i < answers.size(); ++i)
            if (const auto& answer = answers[i]) recent[asked[i]].push_back(*answer);
        ClusterAccess::RoundTrips shortest;
        bool is_settled = recent.size() == remote.size();
        for (auto& [region, times] : recent) {
            is_settled &= times.size() >= kProbesKept;
            if (times.size() > kProbesKept) times.pop_front();
            shortest[region] = std::ranges::min(times);
        }
        access.set_round_trips(std::move(shortest));
        if (remote.empty())
            co_await access.pause(seconds(3600), known->generation);
        else
            co_await access.pause(is_settled ? kProbeInterval : kFirstProbeInterval);
    }
}

std::vector<Finding> findings_of_distances(const ClusterAccess& access) {
    const Duration timeout = access.options().election_timeout_min;
    for (const auto& [region, round_trip] : access.round_trips()) {
        const int64_t millis = round_trip / milliseconds(1);
        if (2 * round_trip <= timeout) continue;
        return {{FindingCode::RegionTooFar,
                 access.self(),
                 {},
                 "",
                 "a round trip to the region " + region + " takes " + std::to_string(millis) +
                     " ms, which is more than half of the election timeout",
                 "Restart all nodes, one by one, with --election-timeout " +
                     std::to_string(4 * millis) + "ms."}};
    }
    return {};
}

}  // namespace asterias::node
