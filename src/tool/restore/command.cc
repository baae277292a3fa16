// asterias restore: the order of its steps, and what it restores beside the keyspaces.
#include <cstdio>
#include <sys/mman.h>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "client/console/text.h"
#include "client/console/version.h"
#include "client/files/files.h"
#include "facet/secrets/secrets.h"
#include "tool/restore/identity.h"
#include "tool/restore/moment.h"
#include "tool/restore/pause.h"
#include "tool/restore/restore.h"
#include "tool/sql/revive.h"
#include "tool/transfer/transfer_report.h"
#include "wire/json/writer.h"

namespace asterias::app {
namespace {

void tell_missing_secrets(const ItemSource& source, const RestoreOptions& options,
                          const Caller& caller) {
    for (const auto& [prefix, facet, advice] : secrets::kRemedies) {
        if (!options.keyspace.empty() && kv::facet_of(options.keyspace) != facet) continue;
        std::string names;
        for (const std::string& name : source.manifest().without_secrets)
            if (name.starts_with(prefix)) names += (names.empty() ? "" : ", ") + shown(name);
        if (!names.empty())
            caller.tell(source.title() + " lacks the secrets of: " + names +
                        ". After the restore, " + std::string(advice));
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

// Restores what is not in the keyspaces. Only the first keyspace is still closed, so the restore
// can be continued after an error, and each step must be repeatable. A refusal, such as an exceeded
// quota, only causes a note, because it must not keep that keyspace closed.
Result<> restore_rest(RestoreJob& job) {
    if (!job.is_whole()) return {};
    TRY(restore_identity(job, IdentityTurn::BeforeServing));
    if (auto stored = upload_late_files(job); !stored) {
        if (exit_code_of(stored.error()) == kFailed) return stored;
        job.note("PostgreSQL is restored to an earlier moment than the keys: " +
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
        .add("paused", job.is_paused())
        .add("dry_run", job.options.dry_run);
    job.outlook.add_to(document);
    std::string text = job.options.dry_run ? "Would restore " : "Restored ";
    text += job.options.only_users ? "the users of " + job.source.title() + "."
                                   : fmt::format("{} of {} into {}.", keys_text(keys),
                                                 job.source.title(), fmt::join(names, ", "));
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
    auto link = Link::open(options.link, caller);
    if (!link) return link.error();
    BackupCluster cluster(std::move(*link), options);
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
    for (const std::string& server : source->manifest().incomplete_sql)
        caller.tell(source->title() + " may lack commits of PostgreSQL (" + shown(server) +
                    "); asterias backup list shows which backups are complete");
    tell_missing_secrets(*source, options, caller);
    RestoreJob job{options, caller, cluster, *source, began};
    for (const std::string& note : source->notes())
        job.note(note);
    if (options.only_users) return restore_only_users(job);
    TRY(check_rest(job));
    job.earlier_pause = TRY(pause_of(cluster));
    TRY(loading::check(job, parts));
    tell_outlook(job, parts);
    if (!options.dry_run)
        if (const int code = TRY(restore_parts(job, parts))) return code;
    if (conclude) return conclude(job);
    print_restored(job, parts);
    return kDone;
}

}  // namespace asterias::app
