// asterias restore --cancel.
#include <cstdio>
#include <set>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "client/console/version.h"
#include "core/catalogue/units.h"
#include "tool/backup/backup_cluster.h"
#include "tool/restore/pause.h"
#include "wire/json/writer.h"

namespace asterias::app {
namespace {

using What = catalogue::RestoreStep::What;

// Drops an `ap` keyspace that the restore has created.
Result<> drop_ring(BackupCluster& cluster, const std::string& name) {
    const std::string refusal =
        TRY(cluster.order("/v1/keyspace?op=drop&force=1&name=" + percent_encoded(name)));
    if (refusal.empty()) return {};
    return fail(Errc::Conflict, refusal + ". Run asterias keyspace drop --force " + name);
}

// Once one keyspace of files or topics serves again, the restore of the rest cannot be cancelled.
Result<> check_cancellable(BackupCluster& cluster, const std::vector<LiveKeyspace>& chosen) {
    std::set<std::string_view> restoring, serving;
    bool is_sealed = false;
    for (const LiveKeyspace& live : chosen) {
        const std::string& name = live.settings.name;
        const auto state = TRY(cluster.step(live.groups.front(), {What::Look, ""}));
        is_sealed |= state.sealed;
        if (catalogue::content_of_unit(name).empty()) continue;
        if (state || TRY(cluster.has_keys(live.groups.front())))
            (state ? restoring : serving).insert(catalogue::unit_of(name));
    }
    for (const std::string_view unit : restoring)
        if (is_sealed && serving.contains(unit))
            return fail(
                Errc::Conflict,
                fmt::format("all data is loaded, and a part of {} is already in use. Repeat the "
                            "restore without --cancel to finish it",
                            unit));
    return {};
}

}  // namespace

Result<int> cancel_restore(const RestoreOptions& options, const Caller& caller) {
    auto link = Link::open(options.link, caller);
    if (!link) return link.error();
    BackupCluster cluster(std::move(*link), options);
    const std::string& only = options.as.empty() ? options.keyspace : options.as;
    std::vector<std::string> names;
    auto chosen = TRY(cluster.keyspaces());
    std::erase_if(chosen, [&only](const LiveKeyspace& live) {
        return !live.serves() || (!only.empty() && catalogue::unit_of(live.settings.name) !=
                                                       catalogue::unit_of(only));
    });
    TRY(check_cancellable(cluster, chosen));
    for (const LiveKeyspace& live : chosen) {
        for (const LiveGroup& group : live.groups) {
            const auto state = TRY(cluster.step(group, {What::Look, ""}));
            if (!state) continue;
            if (!std::ranges::count(names, live.settings.name)) names.push_back(live.settings.name);
            if (options.dry_run) continue;
            TRY(cluster.step(group, {What::Cancel, state.label}));
            if (live.settings.is_ring()) TRY(drop_ring(cluster, live.settings.name));
        }
    }
    if (pause_of(cluster).value_or(std::nullopt))
        caller.tell("the cluster stays paused until you run: asterias restore --release");
    std::string text =
        fmt::format("{} the restore of {}.", options.dry_run ? "Would cancel" : "Cancelled",
                    fmt::join(names, ", "));
    if (names.empty()) text = "There is no unfinished restore.";
    if (caller.json)
        text = json::Object()
                   .add("cancelled", json::Array::of(names))
                   .add("dry_run", options.dry_run)
                   .text();
    std::puts(text.c_str());
    return kDone;
}

}  // namespace asterias::app
