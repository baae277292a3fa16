#include "service/node/shard/reshard.h"

#include <algorithm>

#include "service/node/identity/keyspaces.h"
#include "service/node/shard/journals.h"

namespace asterias::node {
namespace {

constexpr uint64_t kShardsMax = 64;

bool is_same(const journal::RecoveredGroup& a, const journal::RecoveredGroup& b) {
    return a.vote == b.vote && a.purged_through == b.purged_through &&
           a.purged_term == b.purged_term && a.installing == b.installing && a.entries == b.entries;
}

port::Task<Result<Logs>> read_logs(port::Shard& shard, const Options& options, Identity identity,
                                   Log log) {
    Logs logs;
    for (uint32_t i = 0; i < identity.shards; ++i) {
        for (const JournalKind kind : {JournalKind::Main, JournalKind::Bulk}) {
            const journal::Options how = journal_options(options, identity, i, kind);
            const auto files = co_await shard.disk().list(how.directory);
            if (!files && files.error().code != Errc::NotFound)
                co_return std::unexpected(files.error());
            if (!files || files->empty()) {
                if (!identity.born || kind == JournalKind::Bulk) continue;
                co_return fail(Errc::Corrupt,
                               how.directory + " is missing or empty. Put its files back");
            }
            Registry unused;
            auto opened = co_await journal::open(shard, how, unused, log);
            if (!opened) co_return std::unexpected(opened.error());
            co_await opened->journal->close();
            if (kind == JournalKind::Main)
                logs.merge(opened->recovered.groups);
            else
                merge_bulk_logs(logs, std::move(opened->recovered.groups));
        }
    }
    co_return logs;
}

// A missing bulk journal shows only in the replicas that the node is known to have held.
Result<void> check_whole(const Options& options, const Identity& identity, const Logs& logs) {
    const auto known = TRY(catalogue_in(identity));
    for (const GroupId group : groups_with_rings(known)) {
        const auto held = identity.held.find(group);
        const auto log = logs.find(group);
        if (held != identity.held.end() &&
            (log == logs.end() || log->second.vote.self < held->second))
            return fail(Errc::Corrupt, options.directory + ": the journals lack group " +
                                           to_string(group) + ". Put their files back");
    }
    return {};
}

// All logs go into main journals. The start that follows moves some of them on.
port::Task<Result<void>> write_logs(port::Shard& shard, const Options& options, Identity identity,
                                    const Logs& logs, Log log) {
    for (uint32_t i = 0; i < identity.shards; ++i) {
        const journal::Options how = journal_options(options, identity, i, JournalKind::Main);
        if (auto made = co_await shard.disk().create_directories(how.directory); !made)
            co_return made;
        Registry unused;
        auto opened = co_await journal::open(shard, how, unused, log);
        if (!opened) co_return std::unexpected(opened.error());
        OpenJournal journal(shard, std::move(opened->journal));
        bool fits = !journal->usage().no_space;
        for (const auto& [group, recovered] : logs)
            if (fits && group.value % identity.shards == i)
                fits = co_await journal.write_log(group, recovered);
        co_await journal->close();
        if (!fits) co_return fail(Errc::NoSpace, "the disk has no room for the new journals");
    }
    if (auto synced = co_await shard.disk().sync_directory(options.directory); !synced)
        co_return synced;
    const auto written = co_await read_logs(shard, options, identity, log);
    if (!written) co_return std::unexpected(written.error());
    const auto same = [](const auto& a, const auto& b) {
        return a.first == b.first && is_same(a.second, b.second);
    };
    if (!std::ranges::equal(logs, *written, same))
        co_return fail(Errc::Corrupt, "the new journals differ from the old ones");
    co_return Result<void>{};
}

}  // namespace

port::Task<Result<Identity>> reshard(port::Shard& shard, const Options& options, Identity identity,
                                     uint32_t shards, Log log) {
    const auto logs = co_await read_logs(shard, options, identity, log);
    if (!logs) co_return std::unexpected(logs.error());
    if (const auto whole = check_whole(options, identity, *logs); !whole)
        co_return std::unexpected(whole.error());
    Identity next = identity;
    next.shards = shards;
    ++next.journal_set;
    if (const auto written = co_await write_logs(shard, options, next, *logs, log); !written) {
        (void)co_await drop_other_journals(shard.disk(), options.directory, identity.journal_set);
        co_return fail(written.error().code,
                       "cannot change the number of shards: " + written.error().context +
                           ". The node still starts with --shards " +
                           std::to_string(identity.shards));
    }
    auto done = co_await store_identity(shard.disk(), options.directory, next);
    if (done)
        done = co_await drop_other_journals(shard.disk(), options.directory, next.journal_set);
    if (!done) co_return std::unexpected(done.error());
    log.info("changed the number of shards from " + std::to_string(identity.shards) + " to " +
             std::to_string(shards));
    co_return next;
}

port::Task<Result<void>> drop_other_journals(port::Disk& disk, std::string directory,
                                             uint32_t journal_set) {
    const auto names = co_await disk.list(directory);
    if (!names) co_return std::unexpected(names.error());
    for (uint64_t shard = 0; shard < kShardsMax; ++shard)
        for (const std::string& name : {journal_name(shard, journal_set - 1, JournalKind::Bulk),
                                        journal_name(shard, journal_set - 1, JournalKind::Main),
                                        journal_name(shard, journal_set + 1, JournalKind::Main)}) {
            if (!std::ranges::binary_search(*names, name)) continue;
            // After a kill, the identity that was read may not be durable yet.
            if (auto synced = co_await disk.sync_directory(directory); !synced) co_return synced;
            const std::string path = directory + "/" + name;
            const auto files = co_await disk.list(path);
            if (!files) co_return std::unexpected(files.error());
            for (const std::string& file : *files)
                if (auto gone = co_await disk.remove(path + "/" + file); !gone) co_return gone;
            if (auto synced = co_await disk.sync_directory(path); !synced) co_return synced;
            (void)co_await disk.remove(path);  // an empty directory does no harm
        }
    co_return Result<void>{};
}

}  // namespace asterias::node
