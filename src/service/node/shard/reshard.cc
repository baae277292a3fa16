#include "service/node/shard/reshard.h"

#include <algorithm>

#include "port/sync.h"

namespace asterias::node {
namespace {

using Logs = std::map<GroupId, journal::RecoveredGroup>;

constexpr uint64_t kShardsMax = 64;

// "journal-0", and after the first change "journal-0.1"
std::string journal_name(uint64_t shard, uint32_t set) {
    return "journal-" + std::to_string(shard) + (set ? "." + std::to_string(set) : "");
}

bool is_same(const journal::RecoveredGroup& a, const journal::RecoveredGroup& b) {
    return a.vote == b.vote && a.purged_through == b.purged_through &&
           a.purged_term == b.purged_term && a.installing == b.installing && a.entries == b.entries;
}

port::Task<Result<Logs>> read_logs(port::Shard& shard, const Options& options, Identity identity,
                                   Log log) {
    Logs logs;
    for (uint32_t i = 0; i < identity.shards; ++i) {
        const journal::Options how = journal_options(options, identity, i);
        const auto files = co_await shard.disk().list(how.directory);
        if (!files && files.error().code != Errc::NotFound)
            co_return std::unexpected(files.error());
        if (!files || files->empty()) {
            if (!identity.born) continue;
            co_return fail(Errc::Corrupt,
                           how.directory + " is missing or empty. Put its files back");
        }
        Registry unused;
        auto opened = co_await journal::open(shard, how, unused, log);
        if (!opened) co_return std::unexpected(opened.error());
        co_await opened->journal->close();
        logs.merge(opened->recovered.groups);
    }
    co_return logs;
}

class LogWriter : public journal::Observer {
public:
    LogWriter(port::Shard& shard, journal::Journal& journal, uint64_t batch_bytes)
        : journal_(journal), batch_bytes_(batch_bytes), changed_(shard) {
        journal.set_observer(*this);
    }

    // False: the disk is full.
    port::Task<bool> write(GroupId group, const journal::RecoveredGroup& log) {
        journal_.set_vote(group, log.vote);
        if (log.purged_term)
            journal_.reset(group, {log.purged_through, log.purged_term});
        else if (log.purged_through)
            journal_.purge(group, log.purged_through);
        for (auto next = log.entries.begin(); next != log.entries.end();) {
            std::vector<wire::Entry> entries;
            for (uint64_t bytes = 0; next != log.entries.end() && bytes < batch_bytes_; ++next) {
                bytes += sizeof(wire::Entry) + next->payload.size();
                entries.push_back(*next);
            }
            if (!journal_.fits(entries)) co_return false;
            const journal::BatchId batch = journal_.current_batch();
            journal_.append(group, entries);
            while (persisted_ < batch)
                co_await changed_.wait();
        }
        if (log.installing) journal_.begin_install(group, *log.installing);
        co_return true;
    }

private:
    void on_persisted(journal::BatchId through) override {
        persisted_ = through;
        changed_.notify();
    }

    journal::Journal& journal_;
    const uint64_t batch_bytes_;
    journal::BatchId persisted_;
    port::Signal changed_;
};

port::Task<Result<void>> write_logs(port::Shard& shard, const Options& options, Identity identity,
                                    const Logs& logs, Log log) {
    for (uint32_t i = 0; i < identity.shards; ++i) {
        const journal::Options how = journal_options(options, identity, i);
        if (auto made = co_await shard.disk().create_directories(how.directory); !made)
            co_return made;
        Registry unused;
        auto opened = co_await journal::open(shard, how, unused, log);
        if (!opened) co_return std::unexpected(opened.error());
        LogWriter writer(shard, *opened->journal, how.slice_bytes_max);
        bool fits = !opened->journal->usage().no_space;
        for (const auto& [group, recovered] : logs)
            if (fits && group.value % identity.shards == i)
                fits = co_await writer.write(group, recovered);
        co_await opened->journal->close();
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

journal::Options journal_options(const Options& options, const Identity& identity, uint64_t shard) {
    return {.directory = options.directory + "/" + journal_name(shard, identity.journal_set),
            .cluster = identity.founding.cluster,
            .node = identity.node,
            .segment_bytes = options.journal_segment_bytes,
            .slice_bytes_max = options.journal_slice_bytes};
}

port::Task<Result<Identity>> reshard(port::Shard& shard, const Options& options, Identity identity,
                                     uint32_t shards, Log log) {
    const auto logs = co_await read_logs(shard, options, identity, log);
    if (!logs) co_return std::unexpected(logs.error());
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
        for (const uint32_t set : {journal_set - 1, journal_set + 1}) {
            if (!std::ranges::binary_search(*names, journal_name(shard, set))) continue;
            // After a kill, the identity that was read may not be durable yet.
            if (auto synced = co_await disk.sync_directory(directory); !synced) co_return synced;
            const std::string path = directory + "/" + journal_name(shard, set);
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
