#include "service/cluster/repair/file_check.h"

#include "base/text.h"
#include "facet/chunk/inventory.h"
#include "facet/file/calls.h"

namespace asterias::node {
namespace {

class FileCheck {
public:
    FileCheck(ClusterAccess& access, ComparePace pace) : access_(access), pace_(std::move(pace)) {}

    port::Task<Result<BrokenFiles>> run() {
        for (file::ListBuckets next;;) {
            const auto page = co_await ask_files(next);
            if (!page) co_return std::unexpected(page.error());
            for (const file::Bucket& bucket : page->buckets) {
                if (const auto checked = co_await check_bucket(bucket.name); !checked)
                    co_return std::unexpected(checked.error());
                next.after = bucket.name;
            }
            if (!page->has_more) co_return std::move(broken_);
        }
    }

private:
    // The reply is nil if the keyspace does not exist.
    port::Task<Result<kv::Reply>> ask(kv::Command command) {
        if (pace_ && !pace_()) co_return fail(Errc::Cancelled, "the check was cancelled");
        const CataloguePtr known = access_.catalogue();
        const catalogue::Keyspace* own = known->find(kv::row_of(command.facet).keyspace);
        if (!own) co_return kv::Reply::nil();
        auto outcome = co_await access_.ask(own->group(), std::move(command));
        if (!outcome) co_return fail(Errc::Closed, "this node is stopping");
        if (outcome->reply.kind == kv::Reply::Kind::Error)
            co_return fail(Errc::Unavailable, own->name + " answers " + outcome->reply.text.str());
        co_return std::move(outcome->reply);
    }

    // The answer is empty if the bucket or the file is gone.
    template <typename Question>
    port::Task<Result<typename Question::Answer>> ask_files(Question question) {
        using Answer = typename Question::Answer;
        const auto reply = co_await ask(file::command_of(question));
        if (!reply) co_return std::unexpected(reply.error());
        co_return file::read<Answer>(*reply).value_or(Answer());
    }

    port::Task<Result<>> check_bucket(std::string bucket) {
        for (file::List next{.bucket = bucket};;) {
            const auto page = co_await ask_files(next);
            if (!page) co_return std::unexpected(page.error());
            for (const file::Entry& entry : page->entries) {
                if (entry.bytes == 0) continue;
                const file::Stat stat{{bucket, entry.key}};
                if (const auto checked = co_await check_file(stat); !checked) co_return checked;
            }
            if (!page->has_more) co_return Result<>();
            next.after = page->last;
        }
    }

    port::Task<Result<>> check_file(file::Stat stat) {
        const auto object = co_await ask_files(stat);
        if (!object) co_return std::unexpected(object.error());
        const auto is_whole = co_await has_all_chunks(object->manifest.extents);
        if (!is_whole) co_return std::unexpected(is_whole.error());
        if (*is_whole) co_return Result<>();
        const auto again = co_await ask_files(stat);
        if (!again) co_return std::unexpected(again.error());
        if (again->entry.version != object->entry.version) co_return Result<>();
        if (broken_.count++ < kBrokenFilesNamed)
            broken_.first.push_back(without_controls(stat.path.bucket + "/" + stat.path.key));
        co_return Result<>();
    }

    port::Task<Result<bool>> has_all_chunks(std::vector<file::Extent> extents) {
        for (const file::Extent& extent : extents) {
            uint64_t bytes = 0;
            for (uint64_t i = 0; i < std::min(chunk::chunks_in(extent.bytes), chunk::kGroups);
                 ++i) {
                const auto reply = co_await ask(chunk::weigh({extent.blob, i}));
                if (!reply) co_return std::unexpected(reply.error());
                if (reply->kind == kv::Reply::Kind::Bulk)
                    co_return fail(Errc::Unavailable, "a node runs an earlier version");
                bytes += static_cast<uint64_t>(reply->integer);
            }
            if (bytes != extent.bytes) co_return false;
        }
        co_return true;
    }

    ClusterAccess& access_;
    const ComparePace pace_;
    BrokenFiles broken_;
};

}  // namespace

port::Task<Result<BrokenFiles>> find_broken_files(ClusterAccess& access, ComparePace pace) {
    FileCheck check(access, std::move(pace));
    co_return co_await check.run();
}

}  // namespace asterias::node
