#include "service/cluster/health/files/survey.h"

#include "base/text.h"
#include "facet/chunk/calls.h"
#include "facet/file/calls.h"

namespace asterias::node {
namespace {

constexpr int64_t kGarbageLateMs = 300'000, kArrivalLateMs = 60'000;

const catalogue::Keyspace* keyspace_of_files(const CataloguePtr& known, kv::Facet facet) {
    return known->find(kv::row_of(facet).keyspace);
}

// Chunks without @files belong to no object, and no collector will ever delete them.
std::vector<admin::Finding> find_ownerless_chunks(ClusterAccess& access) {
    std::vector<admin::Finding> found;
    const CataloguePtr known = access.catalogue();
    for (size_t number = 0; number < chunk::kGroups && found.empty(); ++number)
        if (const auto* own = keyspace_of_files(known, chunk::group(number));
            own && own->state == catalogue::State::Serving)
            found.push_back(
                {admin::FindingCode::FileChunksOrphaned, access.self(), own->group(), own->name,
                 "the keyspace @files is missing, so no file can reach these chunks",
                 "These chunks may be the only remaining data of the files, and only the lost "
                 "@files could make them readable. A backup cannot restore @files alone: it "
                 "restores all files as they were at the backup, and needs these chunks to be "
                 "dropped first. If you may need the chunks, first save them with asterias backup, "
                 "into a new directory. Then, before you create a bucket, run asterias keyspace "
                 "drop --force @files, which deletes the chunks for good. You can then restore an "
                 "earlier backup with --keyspace @files."});
    return found;
}

}  // namespace

port::Task<std::vector<admin::Finding>> find_file_troubles(ClusterAccess& access) {
    std::vector<admin::Finding> found;
    const CataloguePtr known = access.catalogue();
    const catalogue::Keyspace* own = keyspace_of_files(known, kv::Facet::Files);
    if (!own) co_return find_ownerless_chunks(access);
    if (!access.first().router().known_leader_of(own->group())) co_return found;
    const auto outcome = co_await access.ask(own->group(), file::command_of(file::Survey()));
    if (!outcome) co_return found;
    const auto survey = file::read<file::Surveyed>(outcome->reply);
    if (!survey) co_return found;
    const auto waited_ms = [&survey](int64_t since_ms) {
        return since_ms == 0 ? 0 : survey->now_ms - since_ms;
    };
    if (waited_ms(survey->garbage_since_ms) > kGarbageLateMs)
        found.push_back({admin::FindingCode::FileCleanupLate, access.self(), own->group(),
                         own->name,
                         "the chunks of deleted files have waited for more than 5 minutes, and "
                         "still use disk space",
                         "The garbage collector needs all the keyspaces @files.1 to @files.8. Fix "
                         "what asterias why reports about these keyspaces. If it reports nothing, "
                         "the collector is still busy with a large deletion."});
    if (waited_ms(survey->arrival_since_ms) > kArrivalLateMs)
        found.push_back(admin::Finding{
            admin::FindingCode::FileNotificationsLate, access.self(), own->group(), own->name,
            "messages about new files have waited for more than a minute for the "
            "queue '" +
                without_controls(survey->arrival_queue) + "'",
            "Run asterias queue list to see whether that queue is full or its virtual host is "
            "missing. The messages are kept until the queue accepts them."}
                            .about({survey->arrival_queue}));
    co_return found;
}

}  // namespace asterias::node
