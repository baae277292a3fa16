// Reports orphaned chunks, missing keys, and garbage collection or notifications that are overdue.
#include "base/text.h"
#include "facet/file/calls.h"
#include "service/cluster/access.h"
#include "service/file/check.h"
#include "service/file/master_keys.h"

namespace asterias::node {
namespace {

constexpr int64_t kGarbageLateMs = 300'000, kArrivalLateMs = 60'000;

// Without @files, the chunks belong to no file, and no collector will ever delete them.
Findings find_orphaned_chunks(ClusterAccess& access) {
    const CataloguePtr known = access.catalogue();
    for (const catalogue::Keyspace& own : known->keyspaces)
        if (kv::is_chunks(own.facet()) && own.state == catalogue::State::Serving)
            return {{Finding(
                FindingCode::FileChunksOrphaned, access.self(), own.group(), own.name,
                "the keyspace @files is missing, so no file can reach these chunks",
                "These chunks may be the only remaining data of the files, and only the lost "
                "@files could make them readable. A backup cannot restore @files alone: it "
                "restores all files as they were at the backup, and needs these chunks to be "
                "dropped first. If you may need the chunks, first save them with asterias backup, "
                "into a new directory. Then, before you create a bucket, run asterias keyspace "
                "drop --force @files, which deletes the chunks for good. You can then restore an "
                "earlier backup with --keyspace @files.")}};
    return {};
}

port::Task<Result<Findings>> find_file_problems(ClusterAccess& access) {
    if (!access.group_of(kv::Facet::Files)) co_return find_orphaned_chunks(access);
    const kv::Reply reply = CO_TRY(co_await access.ask_facet(file::command_of(file::Survey())));
    const auto survey = file::read<file::Surveyed>(reply).value_or(file::Surveyed());
    const auto waited_ms = [&survey](int64_t since_ms) {
        return since_ms == 0 ? 0 : survey.now_ms - since_ms;
    };
    Findings found{.uses = {{"file-buckets-max", survey.totals.buckets}}};
    found.all = co_await find_missing_keys(access);
    if (waited_ms(survey.garbage_since_ms) > kGarbageLateMs)
        found.all.emplace_back(
            FindingCode::FileCleanupLate,
            "the chunks of deleted files have waited for more than 5 minutes, and still use disk "
            "space",
            "The garbage collector needs all the keyspaces @files.N. Fix what asterias "
            "why reports about these keyspaces. If it reports nothing, the collector is still busy "
            "with a large deletion.");
    if (survey.paused_lifecycles > 0)
        found.all.emplace_back(
            FindingCode::FileLifecyclePaused,
            "the lifecycle rules of " + std::to_string(survey.paused_lifecycles) +
                (survey.paused_lifecycles == 1 ? " bucket" : " buckets") +
                " pause for one to two days, because the cluster may have been restored",
            "After the pause, the rules delete all restored files that are old enough. To keep "
            "such files, copy them or delete the rules first. To end a bucket's pause, put its "
            "rules again.");
    if (waited_ms(survey.arrival_since_ms) > kArrivalLateMs)
        found.all.push_back(
            Finding(FindingCode::FileNotificationsLate,
                    "messages about new files have waited for more than a minute for the queue '" +
                        without_controls(survey.arrival_queue) + "'",
                    "Run asterias queue list to see whether that queue is full or its virtual host "
                    "is missing. The messages are kept until the queue accepts them.")
                .about({survey.arrival_queue}));
    co_return found;
}

// Any version in a bucket with object lock counts, because finding the locked ones needs a scan.
port::Task<Result<std::string>> find_locked_buckets(ClusterAccess& access) {
    constexpr size_t kBucketsNamed = 10;
    std::vector<std::string> locked;
    for (file::ListBuckets next;;) {
        const kv::Reply reply = CO_TRY(co_await access.ask_facet(file::command_of(next)));
        const auto page = file::read<file::Buckets>(reply);
        if (!page) co_return fail(Errc::Unavailable, page.error().text);
        for (size_t i = 0; i < page->items.size(); ++i) {
            next.after = page->items[i].name;
            const uint64_t count = page->items[i].objects + page->versioning[i].history.versions;
            if (page->versioning[i].has_object_lock && count > 0)
                locked.push_back(next.after + " (" + std::to_string(count) +
                                 (count == 1 ? " version)" : " versions)"));
        }
        if (!page->has_more) break;
    }
    if (locked.empty()) co_return std::string();
    co_return "the buckets with object lock " + join_first(locked, kBucketsNamed);
}

}  // namespace

Feature file_feature() {
    return {.facet = kv::Facet::Files,
            .find = find_file_problems,
            .has_public_findings = true,
            .verify = find_broken_files,
            .fault = FindingCode::FileChunksMissing,
            .find_locked = find_locked_buckets,
            .call = kMasterKeysCall,
            .answer = answer_master_keys};
}

}  // namespace asterias::node
