#include "service/cluster/health/checks.h"

#include <algorithm>

#include "service/node/identity/keyspaces.h"

namespace asterias::node {
namespace {

constexpr size_t kNamesMost = 8;

std::string millis(Duration d) { return std::to_string(d / milliseconds(1)) + " ms"; }

void append(std::string& list, const std::string& more) {
    list += (list.empty() ? "" : "; ") + more;
}

}  // namespace

Check loops_check(const std::vector<size_t>& silent, Duration waited) {
    Check check{"loops", ""};
    for (const size_t shard : silent)
        append(check.trouble, "the event loop of shard " + std::to_string(shard) +
                                  " did not respond within " + millis(waited));
    return check;
}

Check disk_check(const std::vector<ShardStatus>& shards) {
    for (const auto& shard : shards)
        if (shard.journal.no_space)
            return {"disk",
                    "the disk is full: writes that need space are refused, but reads and deletions "
                    "are served. Delete keys, or make room on the disk"};
    return {"disk", ""};
}

Check copies_check(const std::vector<ShardStatus>& shards, const catalogue::Catalogue& catalogue) {
    Check check{"copies", ""};
    for (const auto& shard : shards)
        for (const auto& g : shard.groups)
            if (g.stopped)
                append(check.trouble, "the replica of " + keyspace_name(catalogue, g.group) +
                                          " on this node is stopped: " + g.stopped_why);
    return check;
}

Check keyspaces_check(const Scene& scene, const std::vector<Question>& asked, Duration waited) {
    Check check{"keyspaces", ""};
    if (std::ranges::all_of(asked,
                            [](const Question& a) { return a.answered == Answered::Leader; }))
        return check;
    const auto findings = findings_of(scene);
    size_t silent = 0;
    for (const auto& [group, answered] : asked) {
        std::string why;
        if (answered == Answered::Nobody) why = "no leader answered this node in " + millis(waited);
        if (answered == Answered::Short) why = "the mode is sync, and a replica does not answer";
        if (answered == Answered::NoCopy) why = "this node reaches too few of its replicas";
        if (answered != Answered::Leader)
            for (const auto& f : findings)
                if (f.group == group && f.severity == Severity::Critical) why = f.what;
        if (!why.empty() && ++silent <= kNamesMost)
            append(check.trouble, keyspace_name(scene.catalogue, group) + ": " + why);
    }
    if (silent > kNamesMost)
        append(check.trouble, "and " + std::to_string(silent - kNamesMost) + " more");
    return check;
}

}  // namespace asterias::node
