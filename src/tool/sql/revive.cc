#include "tool/sql/revive.h"

#include <algorithm>

#include "client/console/version.h"
#include "tool/sql/checks.h"
#include "tool/sql/founding.h"

namespace asterias::sql {
namespace {

struct Candidate {
    Server server;
    bool is_begun = false;  // its present generation belongs to this cluster, and goes on
};

std::string in_place_command(const std::string& server) {
    return "asterias sql restore " + server + " --in-place --yes";
}

// The newest base backup of a generation, or an empty text.
SqlOutcome<std::string> newest_base(Site& site, const std::string& server, uint64_t generation) {
    const std::string folder = files_of(server) + std::to_string(generation) + "/";
    std::string newest;
    const std::vector<BaseBackup> all = TRY(site.backups(server));
    for (const BaseBackup& base : all)
        if (base.path.starts_with(folder)) newest = base.path;
    return newest;
}

// The generation to restore, or 0. One that lacks its first base backup falls back to its origin.
SqlOutcome<uint64_t> restorable_generation(Site& site, const Server& server) {
    for (const char* setting : {"generation", "origin"})
        if (!TRY(newest_base(site, server.name, server.setting(setting))).empty())
            return server.setting(setting);
    return 0;
}

SqlOutcome<> start_revival(Site& site, Candidate candidate) {
    Server& server = candidate.server;
    if (!candidate.is_begun) {
        const uint64_t former = TRY(restorable_generation(site, server));
        if (former == 0) return site.fail(app::kCheckFailed, server.name + " has no base backup");
        if (former != server.setting("generation"))
            site.caller.tell(
                server.name +
                " had no base backup since its last restore or upgrade, so it returns to "
                "that point");
        server.settings.erase("upgrade_to");
        server.settings.erase("upgrade_node");
        TRY(begin_generation(site, server, former));
    } else if (!TRY(site.jobs.list(prefix_of(server.name), false)).array("programs").empty()) {
        return {};
    }
    const uint64_t node = TRY(plan_copies(site, server, true)), former = server.setting("origin");
    TRY(site.checked(site.try_store(server.name, server.settings)));
    const std::string base = TRY(newest_base(site, server.name, former));
    if (base.empty()) return site.fail(app::kCheckFailed, server.name + " has no base backup");
    return start_first_copy(site, server, node, {.base = base, .former = former});
}

// The servers recover at the same time, and one that fails does not hold up the others.
SqlOutcome<std::vector<std::string>> revive_all(Site& site,
                                                const std::vector<Candidate>& candidates) {
    std::vector<std::string> names;
    int code = app::kDone;
    const auto passes = [&](const std::string& name, const SqlOutcome<>& step) {
        if (step) return true;
        code = step.error();
        site.caller.tell("the restore of the PostgreSQL server " + name +
                         " is not finished. When the cause is fixed, run asterias sql restore " +
                         name + " --in-place");
        return false;
    };
    for (const Candidate& candidate : candidates) {
        const json::Value running = TRY(site.jobs.list(prefix_of(candidate.server.name), false));
        for (const json::Value& program : running.array("programs"))
            if (!candidate.is_begun) TRY(site.jobs.kill(program.string("name"), true));
    }
    for (const Candidate& candidate : candidates) {
        site.caller.tell("restoring the PostgreSQL server " + candidate.server.name);
        if (passes(candidate.server.name, start_revival(site, candidate)))
            names.push_back(candidate.server.name);
    }
    std::map<std::string, std::vector<std::string>> former;
    for (const std::string& name : names)
        former[name] = TRY(forget_ended_programs(site, name));
    for (const std::string& name : names)
        if (passes(name, await_primary(site, name, kRestoreTime)))
            passes(name, finish_generation(site, name, former[name]));
    if (code != app::kDone) return std::unexpected(code);
    return names;
}

// Leaves out the servers that were saved before their first base backup.
SqlOutcome<std::vector<Candidate>> restorable(Site& site, std::vector<Candidate> candidates,
                                              std::vector<std::string>& notes) {
    std::vector<Candidate> kept;
    for (Candidate& candidate : candidates) {
        const std::string& name = candidate.server.name;
        if (TRY(restorable_generation(site, candidate.server)) != 0)
            kept.push_back(std::move(candidate));
        else
            notes.push_back(
                "the PostgreSQL server " + name +
                " had no base backup, so it cannot be restored. Remove it with asterias sql drop " +
                name + " --yes --force");
    }
    return kept;
}

}  // namespace

Result<> store_rests(app::FileClient& files, std::span<const stream::WalPosition> wal) {
    for (const stream::WalPosition& end : wal)
        if (!end.rest.empty())
            TRY(files.put_text(files_of(end.server) + std::to_string(end.generation) + "/rest.gz",
                               end.rest.str()));
    return {};
}

SqlOutcome<Revival> revive_restored(const app::RedisDoors& doors, const app::Caller& caller,
                                    bool may_have_replicas) {
    Site site({app::RetryingLink(doors), caller}, caller);
    const Servers all = TRY(site.servers());
    std::vector<Candidate> candidates;
    for (const Server& server : all.all())
        if (!server.is_dropped()) candidates.push_back({server});
    Revival done;
    candidates = TRY(restorable(site, std::move(candidates), done.notes));
    if (candidates.empty()) return done;
    const std::string lack = lack_of_nodes(TRY(site.nodes()));
    if (lack.empty() && !may_have_replicas) {
        done.servers = TRY(revive_all(site, candidates));
        return done;
    }
    for (const Candidate& candidate : candidates)
        done.notes.push_back(
            "the PostgreSQL server " + candidate.server.name + " is not restored yet, because " +
            (lack.empty() ? "this cluster may still have its replicas, with later commits. To "
                            "replace them, run "
                          : lack + ". Then run ") +
            in_place_command(candidate.server.name));
    return done;
}

SqlOutcome<> expect_revived(const app::RedisDoors& doors, const app::Caller& caller) {
    Site site({app::RetryingLink(doors), caller}, caller);
    const Servers all = TRY(site.servers());
    std::string commands;
    for (const Server& server : all.all())
        if (!server.is_dropped() && !server.find(Role::Primary))
            commands += "\n  " + in_place_command(server.name);
    if (commands.empty()) return {};
    return site.fail(
        app::kCheckFailed,
        "this cluster is not paused, but a PostgreSQL server has no primary. If that server has"
        " not run since the restore, start it from its backups:" +
            commands);
}

SqlOutcome<std::vector<std::string>> revive(const app::AccessOptions& access,
                                            const app::Caller& caller,
                                            std::span<const stream::WalPosition> wal) {
    if (wal.empty()) return {};
    Site site(TRY(app::JobClient::make(access, caller)), caller);
    const Servers all = TRY(site.servers());
    std::vector<Candidate> candidates;
    for (const Server& server : all.all()) {
        if (server.is_dropped()) continue;
        const auto end = std::ranges::find(wal, server.name, &stream::WalPosition::server);
        if (end != wal.end() && end->generation == server.setting("generation")) {
            TRY(site.checked(store_rests(site.files, {&*end, 1})));
            if (!end->is_exact)
                caller.tell("the PostgreSQL server " + server.name +
                            " did not take part in the last moment, so it may be older than the "
                            "keys and queues");
            candidates.push_back({server});
        } else if (end != wal.end() && server.has_origin() && !server.is_upgrading()) {
            candidates.push_back({server, true});
        } else if (wal.front().server == "*" && !server.find(Role::Primary)) {
            caller.tell("the last moment does not name the PostgreSQL server " + server.name +
                        ". If that server comes from the other site and does not run, run " +
                        in_place_command(server.name));
        }
    }
    std::vector<std::string> notes;
    candidates = TRY(restorable(site, std::move(candidates), notes));
    for (const std::string& note : notes)
        caller.tell(note);
    return revive_all(site, candidates);
}

SqlOutcome<> restore_in_place(Site& site, const Options& options) {
    Candidate candidate{TRY(site.server(options.name))};
    Server& server = candidate.server;
    const std::string& name = options.name;
    if (server.is_dropped())
        return site.fail(app::kRefused, name + " is partly dropped; run asterias sql drop " + name +
                                            " --yes, and restore it without --in-place");
    const bool has_primary = server.find(Role::Primary) != nullptr;
    candidate.is_begun =
        server.has_origin() && !server.is_upgrading() && (has_primary || !options.is_confirmed);
    for (const auto& [setting, value] : options.settings)
        server.settings[setting] = value;
    admin::Plan plan{{candidate.is_begun
                          ? "go on with the restore of " + name
                          : "replace the replicas of " + name + " from its backups"}};
    if (!candidate.is_begun && has_primary)
        plan.obstacles.push_back(
            name +
            " has a primary, so it is not replaced; restore it beside itself with --as NAME");
    else if (!candidate.is_begun && !options.is_confirmed && !options.is_dry_run)
        plan.obstacles.push_back("this deletes the replicas of " + name +
                                 ", with any commits that its backups lack; to do so, add --yes");
    TRY(check_nodes(site, server, plan));
    if (TRY(restorable_generation(site, server)) == 0) {
        if (plan.obstacles.empty())
            return site.fail(app::kCheckFailed, name + " has no base backup");
        plan.obstacles.push_back(name + " has no base backup");
    }
    if (plan.obstacles.empty()) TRY(expect_rights(site, name));
    if (!TRY(may_act(site, options, plan))) return {};
    TRY(revive_all(site, {candidate}));
    site.caller.tell(
        "unless its backups had all its commits, keys, queues and topics are newer than "
        "this database (docs/operate/sql-restore.md)");
    site.print(json::Object().add("server", name).add("database", name),
               "Restored " + name + " with its passwords, settings and outboxes.\n");
    return {};
}

}  // namespace asterias::sql
