#include "service/file/check.h"

#include "base/text.h"
#include "facet/chunk/inventory.h"
#include "facet/file/envelope.h"
#include "facet/file/versions.h"
#include "service/cluster/access.h"

namespace asterias::node {
namespace {

constexpr size_t kBrokenFilesNamed = 10;

class FileCheck {
public:
    FileCheck(ClusterAccess& access, ComparePace pace) : access_(access), pace_(std::move(pace)) {}

    port::Task<Result<>> run() {
        for (file::ListBuckets next;;) {
            const auto page = CO_TRY(co_await ask_files(next));
            for (size_t i = 0; i < page.items.size(); ++i) {
                next.after = page.items[i].name;
                if (page.versioning[i].state == file::Versioning::State::Off)
                    CO_TRY(co_await check_bucket(next.after));
                else
                    CO_TRY(co_await check_versions(next.after));
            }
            if (!page.has_more) co_return Result<>();
        }
    }

    std::optional<ContentFault> fault() const {
        if (broken_ == 0) return std::nullopt;
        return ContentFault{
            (broken_ == 1 ? "1 file lacks" : std::to_string(broken_) + " files lack") +
                " chunks, and cannot be read",
            "Run asterias verify @files, which names them. Upload them again or delete them, "
            "and run it once more.",
            ": " + join_text(paths_, ", ") + (broken_ > paths_.size() ? " and others" : "")};
    }

private:
    port::Task<Result<kv::Reply>> ask(kv::Command command) {
        if (pace_ && !pace_()) co_return fail(Errc::Cancelled, "the check was cancelled");
        const std::string keyspace = kv::keyspace_name(command.facet);
        auto reply = co_await access_.ask_facet(std::move(command));
        if (reply || reply.error().code == Errc::Closed) co_return reply;
        co_return fail(Errc::Unavailable, keyspace + " answers " + reply.error().context);
    }

    // The answer is empty if the bucket or the file is gone.
    template <typename Question, typename Answer = typename Question::Answer>
    port::Task<Result<Answer>> ask_files(Question question) {
        const kv::Reply reply = CO_TRY(co_await ask(file::command_of(question)));
        co_return file::read<Answer>(reply).value_or(Answer());
    }

    port::Task<Result<>> check_bucket(std::string bucket) {
        for (file::List next{.bucket = bucket};;) {
            const auto page = CO_TRY(co_await ask_files(next));
            for (const file::Entry& entry : page.entries) {
                const file::Stat stat{{bucket, entry.key}};
                if (entry.bytes > 0) CO_TRY(co_await check_file(stat));
            }
            if (!page.has_more) co_return Result<>();
            next.after = page.last;
        }
    }

    port::Task<Result<>> check_versions(std::string bucket) {
        for (file::ListVersions next{.bucket = bucket};;) {
            const auto page = CO_TRY(co_await ask_files(next));
            for (const file::Version& version : page.versions) {
                const file::Stat stat{{bucket, version.entry.key}, version.id};
                if (version.entry.bytes > 0) CO_TRY(co_await check_file(stat));
            }
            if (!page.has_more) co_return Result<>();
            next.after = page.last;
            next.after_id = page.last_id;
        }
    }

    port::Task<Result<>> check_file(file::Stat stat) {
        const auto object = CO_TRY(co_await ask_files(stat));
        const bool is_whole = CO_TRY(co_await has_all_chunks(object));
        if (is_whole) co_return Result<>();
        const auto again = CO_TRY(co_await ask_files(stat));
        if (again.entry.version != object.entry.version || broken_++ >= kBrokenFilesNamed)
            co_return Result<>();
        paths_.push_back(without_controls(stat.path.bucket + "/" + stat.path.key));
        if (stat.version_id != file::kLatest)
            paths_.back() += " (version " + file::version_text(stat.version_id) + ")";
        co_return Result<>();
    }

    port::Task<Result<bool>> has_all_chunks(file::Object object) {
        for (const file::Extent& extent : object.manifest.extents) {
            const size_t groups = object.striping.groups_of(extent.blob);
            uint64_t bytes = 0;
            for (uint64_t i = 0; i < std::min(chunk::chunks_in(extent.bytes), groups); ++i) {
                const kv::Reply reply =
                    CO_TRY(co_await ask(chunk::weigh({extent.blob, i, groups})));
                if (reply.kind == kv::Reply::Kind::Bulk)
                    co_return fail(Errc::Unavailable, "a node runs an earlier version");
                bytes += static_cast<uint64_t>(reply.integer);
            }
            if (bytes != file::stored_bytes(object.manifest, extent)) co_return false;
        }
        co_return true;
    }

    ClusterAccess& access_;
    const ComparePace pace_;
    uint64_t broken_ = 0;
    std::vector<std::string> paths_;  // the first broken files, as BUCKET/KEY
};

}  // namespace

port::Task<Result<std::optional<ContentFault>>> find_broken_files(ClusterAccess& access,
                                                                  ComparePace pace) {
    FileCheck check(access, std::move(pace));
    const Result<> checked = co_await check.run();
    if (checked) co_return check.fault();
    co_return fail(checked.error().code,
                   "the chunks of the files could not be checked: " + checked.error().context);
}

}  // namespace asterias::node
