// The command `asterias restore`: the checks before its first write, the order of its steps, and
// what it restores beside the keyspaces.
#include <cstdio>
#include <set>
#include <sys/mman.h>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "base/ascii.h"
#include "base/text.h"
#include "client/console/text.h"
#include "client/console/version.h"
#include "client/files/files.h"
#include "core/catalogue/applications.h"
#include "core/catalogue/units.h"
#include "facet/file/records.h"
#include "facet/secrets/secrets.h"
#include "tool/restore/identity.h"
#include "tool/restore/logins.h"
#include "tool/restore/moment.h"
#include "tool/restore/pause.h"
#include "tool/restore/restore.h"
#include "tool/restore/traces.h"
#include "tool/sql/revive.h"
#include "tool/store/stream_store.h"
#include "tool/transfer/transfer_report.h"
#include "wire/json/writer.h"

namespace asterias::app::loading {
namespace {

std::string goal_name_of_part(const std::string& keyspace) {
    const auto own = catalogue::application_in(keyspace);
    return own ? catalogue::goal_name_of_application(own->name)
               : std::string(catalogue::unit_of(keyspace));
}

class Inspection {
public:
    Inspection(RestoreJob& job, std::vector<Part>& parts) : job_(job), parts_(parts) {}

    Result<> run() {
        const auto all = TRY(cluster_.keyspaces());
        for (const LiveKeyspace& live : all)
            others_[live.settings.name] = live;
        TRY(check_site());
        TRY(check_goals());
        uint64_t items = 0;
        for (Part& part : parts_) {
            TRY(job_.source.check_present(*part.saved));
            TRY(check_target(part));
            items += job_.source.count(*part.saved);
        }
        if (!is_sealed(parts_)) TRY(check_rest_of_units());
        if (job_.is_paused()) TRY(check_pause());
        // Reading the items may take long, so only a dry run does it for a restore that is refused.
        if (obstacles_.empty() || job_.options.dry_run) {
            Progress progress("checking", items);
            for (Part& part : parts_)
                TRY(check_items(part, progress));
        }
        if (obstacles_.empty()) return {};
        if (obstacles_.size() == 1) return fail(Errc::Conflict, obstacles_.front());
        return fail(Errc::Conflict,
                    fmt::format("nothing was changed, because of {} obstacles:\n- {}",
                                obstacles_.size(), join_text(obstacles_, "\n- ")));
    }

private:
    // Only the first obstacle of each subject is reported.
    void add(std::string_view subject, std::string text) {
        if (subjects_.emplace(subject).second) obstacles_.push_back(std::move(text));
    }
    void add_for_unit(std::string_view keyspace, const std::unexpected<Error>& refusal) {
        add(catalogue::unit_of(keyspace), refusal.error().context);
    }

    Result<> check_site() {
        const std::string info = TRY(cluster_.link().demand({"INFO", "replication"})).text.str();
        if (!info.contains("asterias_takes_writes:0")) return {};
        return fail(Errc::Conflict,
                    "this site takes no writes, because it is a standby or is handing over to one. "
                    "Restore into the primary, or into a new cluster");
    }

    Result<> check_goals() {
        const LiveGoals goals = TRY(cluster_.goals());
        const RestoreOptions& options = job_.options;
        if (const std::string why = goals.obstacle_to_copy(options.keyspace, options.as);
            options.is_renamed() && !why.empty())
            add("the goal", "keyspace " + why);
        const auto obstacles =
            TRY(job_.is_whole() ? job_.goals.plan_all()
                                : job_.goals.plan(goal_name_of_part(parts_.front().saved->name),
                                                  goal_name_of_part(parts_.front().name)));
        for (const std::string& text : obstacles)
            add(text, text);
        for (const Part& part : parts_) {
            // The keyspace of an application stands for its other groups.
            if (others_.contains(part.name) || kv::is_of_application(kv::facet_of(part.name)))
                continue;
            const auto own = catalogue::application_in(part.name);
            const std::string name = goal_name_of_part(part.name);
            if (job_.goals.was_saved(name) && !goals.by_name.contains(name)) continue;
            // A backup by hand of version 0.5.0 has no goals.
            if (own && !own->first && goals.regions > 1 && !goals.by_name.contains(name) &&
                !options.without_goals)
                add("the goal of " + name,
                    fmt::format("the application {} had a goal, and would now lie in any region. "
                                "First run asterias placement set {} with its --regions or --home",
                                own->name, name));
            else if (!goals.of(name).has_room)
                add("the goal of " + name,
                    fmt::format("the goal of {} allows too few nodes. Start more nodes, or change "
                                "the goal; asterias placement list shows it",
                                name));
        }
        return {};
    }

    Result<> check_target(Part& part) {
        if (part.saved->databases > limits_.databases)
            add("the databases",
                fmt::format("the backup needs nodes that run with --databases {} or more",
                            std::ranges::max(job_.source.manifest().keyspaces, {},
                                             &archive::Keyspace::databases)
                                .databases));
        const auto live = others_.extract(part.name);
        if (!live || !live.mapped().serves()) return {};
        part.aim_at(live.mapped());
        for (Target& target : part.targets) {
            target.state =
                TRY(cluster_.step(target.group, {catalogue::RestoreStep::What::Look, part.label}));
            if (target.state && target.state.label != part.label)
                add("the restore " + target.state.label, taken(part, target).error().context);
            if (target.state || is_sealed(parts_)) continue;
            if (part.has_ring())
                add_for_unit(part.name, not_new(part));
            else if (TRY(holding_of(cluster_, *part.live, target.group)) == Holding::Data)
                add_for_unit(part.name, not_empty(part));
        }
        return {};
    }

    Result<bool> is_used(const LiveKeyspace& live) {
        if (!live.serves()) return false;
        if (live.settings.is_ring()) return true;
        for (const LiveGroup& group : live.groups)
            if (TRY(holding_of(cluster_, live, group)) == Holding::Data) return true;
        return false;
    }

    Result<> check_rest_of_units() {
        for (const auto& [name, live] : others_) {
            const auto is_of_its_unit = [&name](const Part& part) {
                return catalogue::unit_of(part.name) == catalogue::unit_of(name);
            };
            if (std::ranges::any_of(parts_, is_of_its_unit) && TRY(is_used(live)))
                add_for_unit(name, in_use(name));
        }
        return {};
    }

    Result<> check_pause() {
        const auto of_cluster = TRY(obstacles_to_pause(cluster_));
        for (const std::string& text : of_cluster)
            add(text, text);
        for (const auto& [name, live] : others_) {
            if (kv::has_flag(kv::facet_of(name), kv::FacetRow::kNotBackedUp)) continue;
            if (!TRY(is_used(live))) continue;
            job_.has_neighbours = true;
            if (!job_.earlier_pause)
                add("the pause",
                    "--paused stops the work of the whole cluster, but its keyspace " + name +
                        " is in use. Restore into a new cluster, which may be a single node");
            break;
        }
        return {};
    }

    // Only a dry run reads the bytes of files and records, which are most of a large backup.
    Result<> check_items(Part& part, Progress& progress) {
        Outlook& outlook = job_.outlook;
        outlook.begin(part.name);
        const auto skips = [&](uint64_t) { return !outlook.needs_more() && !job_.options.dry_run; };
        if (skips(0)) return {};
        Sieve sieve(part);
        const auto take = [&](const ItemSource::Items& items) -> Result<> {
            for (const kv::Item& item : items) {
                const bool is_key = item.space == kv::Space::Data;
                keys_done_ += is_key;
                if (!sieve.passes(item)) {
                    part.keys_left_out += is_key;
                    continue;
                }
                outlook.note(item);
                check_item(part, item);
            }
            progress.show(items_done_ += items.size(), keys_done_);
            return {};
        };
        return job_.source.read(*part.saved, take, skips);
    }

    void check_item(Part& part, const kv::Item& item) {
        if (const auto fits = check_size(item, limits_); !fits)
            add("the values", fits.error().context);
        if (item.space != kv::Space::Data) return;
        if (part.renamed(item).user_key().size() > kv::kKeyBytesMax)
            add("the keys", "a key would be longer than key-bytes-max; choose a shorter name");
        if (is_application_database(item.database()) && !part.spares_applications)
            check_application_key(part, item.database());
        if (part.name != "default") return;
        const auto name = catalogue::prefix_of(item.user_key());
        const auto other = name ? others_.find(*name) : others_.end();
        if (other != others_.end() && kv::facet_of(*name) == kv::Facet::None &&
            !(other->second.spares_applications && is_application_database(item.database())))
            add(*name,
                fmt::format("the backup has keys {0}:... in default, which keyspace {0} of this "
                            "cluster would hide. Drop it, and create it again with --move after "
                            "the restore",
                            *name));
    }

    void check_application_key(Part& part, uint16_t database) {
        if (!std::exchange(part.has_application_keys, true) && part.live &&
            part.live->spares_applications)
            add(part.name, fmt::format("the backup has keys of applications in {0}, which "
                                       "keyspace {0} of this cluster would hide. Drop it first",
                                       part.name));
        const auto saved = catalogue::application_in(part.name);
        for (auto other = others_.lower_bound(std::string(catalogue::kApplicationStem));
             other != others_.end() && catalogue::application_in(other->first); ++other)
            if (const auto own = *catalogue::application_in(other->first);
                own.covers(database) && (!saved || saved->narrowness() < own.narrowness()))
                add(other->first,
                    fmt::format("the backup has keys of the application {0} in {1}, which its "
                                "keyspace {2} in this cluster would hide. Restore with --app {0}, "
                                "or delete that application first",
                                own.name, part.name, other->first));
    }

    RestoreJob& job_;
    std::vector<Part>& parts_;
    BackupCluster& cluster_ = job_.cluster;
    const Link::Cluster& limits_ = cluster_.link().cluster();
    std::map<std::string, LiveKeyspace, std::less<>> others_;  // those that are not restored
    std::set<std::string> subjects_;
    std::vector<std::string> obstacles_;
    uint64_t items_done_ = 0, keys_done_ = 0;
};

}  // namespace

// The checks of a restore before its first write.

Result<> check(RestoreJob& job, std::vector<Part>& parts) { return Inspection(job, parts).run(); }

Result<> check_size(const kv::Item& item, const Link::Cluster& limits) {
    const uint64_t largest = std::max(limits.value_bytes_max, limits.key_bytes_max);
    const size_t bytes = item.key.size() + item.value.size();
    // A request has room for twice as much beside the largest value.
    if (bytes <= largest + std::min<uint64_t>(largest, kv::kUsualValueBytes) / 2) return {};
    return fail(Errc::Conflict, "the backup has a value of " + size_text(bytes) +
                                    "; start the nodes with a larger --value-bytes-max");
}

}  // namespace asterias::app::loading

namespace asterias::app {
namespace {

void note_what_is_missing(RestoreJob& job) {
    const ItemSource& source = job.source;
    const archive::Manifest& manifest = source.manifest();
    const RestoreOptions& options = job.options;
    const auto lack = [&](const std::string& what) {
        job.lack(source.title() + what + "; asterias backup list shows which backups are complete");
    };
    for (const std::string& name : manifest.left_out)
        if (job.is_whole() || catalogue::unit_of(name) == options.keyspace)
            lack(" lacks keyspace " + shown(name));
    for (const std::string& server : manifest.incomplete_sql)
        if (job.is_whole()) lack(" may lack commits of PostgreSQL (" + shown(server) + ")");
    if (manifest.lost_values &&
        (job.is_whole() || options.keyspace == "@files" || options.keyspace == "@topics"))
        lack(" lacks " + manifest.lost_text());
    for (const auto& [prefix, facet, advice] : secrets::kRemedies) {
        if (!options.keyspace.empty() && kv::facet_of(options.keyspace) != facet) continue;
        std::string names;
        for (const std::string& name : source.manifest().without_secrets)
            if (name.starts_with(prefix)) names += (names.empty() ? "" : ", ") + shown(name);
        if (!names.empty())
            job.lack(source.title() + " lacks the secrets of: " + names + ". After the restore, " +
                     std::string(advice));
    }
}

// Checks what is restored beside the keyspaces, before anything is written.
Result<> check_rest(RestoreJob& job) {
    if (!job.is_whole()) return {};
    // These files are loaded too late for --cancel.
    for (const archive::LateFile& file : job.source.manifest().late_files)
        TRY(job.source.content_of(file));
    return {};
}

// A segment that cannot be compressed is too large for one command.
Result<> upload(FileClient& files, const std::string& path, const Bytes& content) {
    const std::unique_ptr<FILE, int (*)(FILE*)> source(
        ::fdopen(::memfd_create("wal", MFD_CLOEXEC), "w+"), std::fclose);
    if (!source || std::fwrite(content.data(), 1, content.size(), source.get()) != content.size() ||
        std::fseek(source.get(), 0, SEEK_SET) != 0)
        return fail(Errc::Io, "there is no memory for " + path);
    TRY(files.put(path, ::fileno(source.get())));
    return {};
}

Result<> upload_late_files(RestoreJob& job) {
    FileClient files(job.cluster.link().doors());
    for (const archive::LateFile& file : job.source.manifest().late_files) {
        const Bytes content = TRY(job.source.content_of(file));
        TRY(upload(files, file.path, content));
    }
    return sql::store_rests(files, job.source.wal_ends());
}

// Only a cluster that takes the place of the saved one gets the keys of its store. The cluster
// that was saved keeps its schedule as it is now.
Result<> restore_schedule(RestoreJob& job) {
    const archive::Manifest& manifest = job.source.manifest();
    const archive::Schedule& saved = manifest.schedule;
    if (saved.every_ms == 0 || manifest.cluster == job.cluster.id() || job.options.is_drill ||
        job.cluster.schedule().value_or(archive::Schedule()).every_ms != 0)
        return {};
    const std::string order = fmt::format(
        "/v1/backup?op=inherit&target={}&encrypted={:d}&every={}ms&keep={}ms",
        percent_encoded(saved.store), saved.is_encrypted, saved.every_ms, saved.keep_ms);
    const std::string parent = fmt::format("&timeline={}", job.source.timeline());
    std::string why = job.is_paused()             ? "the restore is paused"
                      : job.options.without_users ? "--without-users makes it a separate cluster"
                      : !job.store                ? "it is restored from a backup made by hand"
                                                  : "";
    if (why.empty()) {
        const auto ticket = job.store->ticket();
        if (!ticket)
            why = ticket.error().context;
        else if (decode_ticket(*ticket).value().target != saved.store)
            why = "it is restored from another store than " + saved.store;
        else
            why = TRY(job.cluster.order(
                order + parent, json::Object().add("ticket", to_hex(ticket->view())).text()));
    }
    if (why.empty()) {
        job.note("the backups continue in " + saved.store +
                 ", unless another cluster still writes there; see asterias backup status");
    } else if (const std::string refusal = TRY(job.cluster.order(order + parent));
               refusal.empty()) {
        job.note(
            "the cluster has the saved schedule, but makes no backups until you run asterias "
            "backup schedule STORE, because " +
            why);
    } else {
        job.lack("the schedule of the backups was not restored, so run asterias backup schedule " +
                 saved.store +
                 ". The cluster, which may run an earlier version, has answered: " + refusal);
    }
    return {};
}

// Restores what is not in the keyspaces. Only the first keyspace is still closed, so the restore
// can be continued after an error, and each step must be repeatable. A refusal, such as an exceeded
// quota, is only reported, because it must not keep that keyspace closed.
Result<> restore_rest(RestoreJob& job) {
    TRY(job.goals.finish());
    if (!job.is_whole()) return {};
    TRY(restore_identity(job, IdentityTurn::BeforeServing));
    TRY(restore_schedule(job));
    if (auto stored = upload_late_files(job); !stored) {
        if (exit_code_of(stored.error()) == kFailed) return stored;
        job.lack("PostgreSQL is restored to an earlier moment than the keys: " +
                 stored.error().context);
    }
    return {};
}

void tell_outlook(RestoreJob& job, const std::vector<loading::Part>& parts) {
    if (const uint64_t keys = parts.front().keys_left_out)
        job.note(
            "the databases of applications are left out, with " + keys_text(keys) +
            ". With --with-applications, each application gets its keys under the new name, and "
            "they count against its quota");
    if (!job.options.is_drill && std::ranges::any_of(parts, [](const loading::Part& part) {
            return kv::facet_of(part.name) == kv::Facet::Topics;
        }))
        job.caller.tell(
            "Kafka's consumers get no error for records that a restore takes back. Delete the "
            "state that programs have built from topics, such as state.dir of Kafka Streams");
    job.outlook.tell(job.caller, job.options.is_drill ? "after a real restore"
                                 : job.is_paused()    ? "after the release"
                                                      : "after the restore");
    if (!job.is_paused() && !job.outlook.is_empty())
        job.caller.tell("to hold all of this back, restore into a new cluster with --paused");
}

void print_restored(const RestoreJob& job, const std::vector<loading::Part>& parts) {
    std::vector<std::string> names;
    uint64_t keys = 0;
    for (const loading::Part& part : parts) {
        names.push_back(part.name);
        keys += part.saved->keys - part.keys_left_out;
    }
    json::Object document;
    document.add("id", job.source.manifest().id)
        .add("keyspaces", json::Array::of(names))
        .add("keys", keys)
        .add("notes", json::Array::of(job.notes))
        .add("complete", !job.is_incomplete)
        .add("paused", job.is_paused())
        .add("dry_run", job.options.dry_run);
    job.outlook.add_to(document);
    std::string text = job.options.dry_run ? "Would restore " : "Restored ";
    text += job.options.only_users ? "the users of " + job.source.title() + "."
                                   : fmt::format("{} of {} into {}.", keys_text(keys),
                                                 job.source.title(), fmt::join(names, ", "));
    if (job.is_incomplete) text += " Some things are missing, as listed above.";
    if (job.options.dry_run)
        text += " Nothing was changed.";
    else if (job.is_paused())
        text += "\nThe cluster is paused until you run: asterias restore --release";
    std::puts((job.caller.json ? document.text() : text).c_str());
}

Result<int> restore_only_users(RestoreJob& job) {
    TRY(restore_identity(job, IdentityTurn::BeforeServing));
    TRY(restore_identity(job, IdentityTurn::AfterData));
    print_restored(job, {});
    return kDone;
}

// Requires: the checks have passed.
Result<int> restore_parts(RestoreJob& job, std::vector<loading::Part>& parts) {
    TRY(job.goals.begin());
    if (job.is_paused()) TRY(begin_pause(job));
    if (auto done = loading::load(job, parts, [&job] { return restore_rest(job); }); !done) {
        if (parts.front().is_begun() && !job.options.is_drill)
            done.error().context +=
                std::string(
                    "\nThe restore is not finished, and its keyspaces are not available. ") +
                (done.error().code == Errc::Corrupt
                     ? "Run it with --cancel, and choose another " + job.source.chosen_by() + "."
                     : "Repeat the command to continue, or add --cancel.");
        return std::unexpected(done.error());
    }
    if (auto done = restore_identity(job, IdentityTurn::AfterData); !done)
        return fail(done.error().code, done.error().context +
                                           "\nThe data is restored. For the users, repeat the "
                                           "command with --only-users.");
    if (!job.is_whole() || job.is_paused() || !may_have_postgresql(job.source.manifest().keyspaces))
        return kDone;
    return start_postgresql(job.cluster, job.options, job.caller, job.source.manifest().cluster,
                            job.notes);
}

}  // namespace

// asterias restore: the order of its steps, and what it restores beside the keyspaces.

Result<int> restore_backup(const RestoreOptions& options, const Caller& caller) {
    return restore_then(options, caller, nullptr);
}

Result<int> restore_then(const RestoreOptions& options, const Caller& caller,
                         Result<int> (*conclude)(RestoreJob&)) {
    TRY(check_wish(options, caller));
    auto directory = TRY(BackupDirectory::open(options, caller, BackupDirectory::Use::Read));
    const auto began = std::chrono::steady_clock::now();
    std::unique_ptr<ItemSource> source;
    if (!TRY(means_moment(*directory, options)))
        source = TRY(open_backup(std::exchange(directory, nullptr), options));
    BackupCluster cluster(TRY_OR_EXIT(Link::open(options.link, caller)), options);
    if (!source) {
        // Rebuilding a moment may take long, so the most common refusal comes first.
        if (options.keyspace.empty() && !options.only_users && !options.dry_run)
            TRY(loading::check_default(cluster));
        auto moment = open_moment(*directory, options);
        if (!moment && moment.error().code == Errc::NotFound)
            return caller.fail(kCheckFailed, moment.error().context);
        source = TRY(std::move(moment));
    }
    auto parts = TRY(loading::parts_of(*source, options));
    RestoreJob job{options, caller, cluster, *source, began, directory.get()};
    for (const std::string& note : source->notes())
        job.note(note);
    if (options.only_users) return restore_only_users(job);
    note_what_is_missing(job);
    TRY(check_rest(job));
    const users::Table left_behind =
        TRY(users::decode_table(job.is_whole() ? Bytes() : source->manifest().identity.users));
    TRY(check_logins_are_needed(source->manifest(), left_behind, cluster, options));
    job.earlier_pause = TRY(pause_of(cluster));
    TRY(loading::check(job, parts));
    tell_outlook(job, parts);
    if (!options.dry_run)
        if (const int code = TRY(restore_parts(job, parts))) return code;
    if (conclude) return conclude(job);
    print_restored(job, parts);
    return job.is_incomplete ? kCheckFailed : kDone;
}

}  // namespace asterias::app
