#include "edge/application/holdings.h"

#include <optional>
#include <utility>

#include "core/users/application.h"
#include "edge/shared/api.h"
#include "facet/file_commands/api.h"
#include "facet/queue/api.h"
#include "facet/topic_commands/api.h"
#include "port/co_try.h"

namespace asterias::edge_application {
namespace {

constexpr size_t kRowsOfPage = 1000;

std::string queue_prefix_of(const Owner& owner) { return "@" + owner.name + "/"; }

// Returns the rows of all pages of a list of queues, exchanges or topics.
template <typename Row>
port::Task<Result<std::vector<Row>>> list_all(AdminRunner& admin_runner, resp::Request list) {
    std::vector<Row> rows;
    for (bool has_more = true; has_more;) {
        api::Option after;
        if (!rows.empty()) after = rows.back().name;
        const kv::Reply page =
            CO_TRY(co_await admin_runner.run(resp::page_request(list, kRowsOfPage, after)));
        has_more = page.items.size() == kRowsOfPage;
        for (const kv::Reply& row : page.items)
            rows.push_back(kv::from_reply<Row>(row));
    }
    co_return rows;
}

// The list begins shortly before the name.
port::Task<Result<std::optional<api::BucketRow>>> find_bucket(AdminRunner& admin_runner,
                                                              std::string name) {
    constexpr size_t kRows = 16;
    for (std::string after = name.substr(0, name.size() - 1); after < name;) {
        const api::FileBuckets list{.after = after, .count = kRows};
        const kv::Reply page = CO_TRY(co_await admin_runner.run(list));
        for (api::BucketRow& row : kv::rows_from_reply<api::BucketRow>(page)) {
            if (row.name == name) co_return std::move(row);
            after = row.name;
        }
        if (page.items.size() < kRows) break;
    }
    co_return std::optional<api::BucketRow>();
}

// Counts the first page of uploads. An upload may end between the two commands.
port::Task<Result<uint64_t>> bytes_of_uploads(AdminRunner& admin_runner, std::string bucket) {
    const kv::Reply page = CO_TRY(co_await admin_runner.run(api::FileUploads{bucket}));
    const auto uploads = kv::rows_from_reply<api::UploadRow>(page);
    uint64_t bytes = 0;
    for (const api::UploadRow& upload : uploads) {
        const auto parts = co_await admin_runner.run(api::FileParts{upload.path, upload.upload});
        if (!parts && parts.error().code == Errc::NotFound) continue;
        if (!parts) co_return std::unexpected(parts.error());
        for (const api::PartRow& part : kv::rows_from_reply<api::PartRow>(*parts))
            bytes += part.bytes;
    }
    co_return bytes;
}

// A thing that has gone meanwhile is no error.
port::Task<Result<void>> remove_one(AdminRunner& admin_runner, resp::Request command) {
    const auto reply = co_await admin_runner.run(std::move(command));
    if (reply || reply.error().code == Errc::NotFound) co_return Result<void>();
    co_return std::unexpected(reply.error());
}

// The built-in exchanges go with their virtual host.
port::Task<Result<void>> empty_virtual_host(AdminRunner& admin_runner, std::string prefix) {
    const auto queues =
        CO_TRY(co_await list_all<api::QueueRow>(admin_runner, api::QueueList{prefix}));
    for (const api::QueueRow& queue : queues)
        CO_TRY(co_await remove_one(admin_runner, api::QueueDelete{queue.name}));
    const auto exchanges =
        CO_TRY(co_await list_all<api::ExchangeRow>(admin_runner, api::ExchangeList{prefix}));
    for (const api::ExchangeRow& exchange : exchanges) {
        const std::string_view name = exchange.name.view();
        if (name == prefix || name.starts_with(prefix + "amq.")) continue;
        CO_TRY(co_await remove_one(admin_runner, api::ExchangeDelete{exchange.name}));
    }
    co_return Result<void>();
}

port::Task<Result<std::vector<api::TopicRow>>> list_topics_of(AdminRunner& admin_runner,
                                                              const Owner& owner) {
    return list_all<api::TopicRow>(admin_runner,
                                   api::TopicList{users::topic_prefix_of(owner.name)});
}

// Returns false if the bucket was empty.
port::Task<Result<bool>> remove_some_files(AdminRunner& admin_runner, std::string bucket) {
    const api::FileVersions list{.prefix = bucket, .is_recursive = true};
    const kv::Reply reply = CO_TRY(co_await admin_runner.run(list));
    const auto page = kv::from_reply<api::FileVersionPage>(reply);
    if (page.versioning == "off") {
        const api::FileDelete all{.path = bucket + "/", .is_prefix = true};
        CO_TRY(co_await remove_one(admin_runner, all));
        co_return !page.versions.empty();
    }
    for (const api::FileVersionRow& version : page.versions) {
        const api::FileDelete one{.path = version.path,
                                  .version_id = version.version_id.value_or("null")};
        CO_TRY(co_await remove_one(admin_runner, one));
    }
    co_return !page.versions.empty();
}

// The policy goes first, because it may deny the deletions.
port::Task<Result<void>> remove_bucket(AdminRunner& admin_runner, std::string bucket) {
    const auto row = CO_TRY(co_await find_bucket(admin_runner, bucket));
    if (!row) co_return Result<void>();
    CO_TRY(co_await remove_one(admin_runner, api::FilePolicy{.bucket = bucket, .set = ""}));
    for (bool had_files = true; had_files;)
        had_files = CO_TRY(co_await remove_some_files(admin_runner, bucket));
    co_return co_await remove_one(admin_runner, api::FileDrop{bucket});
}

}  // namespace

port::Task<Result<Holdings>> measure(AdminRunner& admin_runner, Owner owner) {
    const AdminRunner::Size size = CO_TRY(co_await admin_runner.size_of(owner.database));
    Holdings found{.keys = size.keys, .key_bytes = size.bytes};
    const api::QueueList list{queue_prefix_of(owner)};
    const auto queues = CO_TRY(co_await list_all<api::QueueRow>(admin_runner, list));
    found.queues = queues.size();
    for (const api::QueueRow& queue : queues) {
        found.messages += queue.ready + queue.delayed + queue.unacked;
        found.queue_bytes += queue.bytes;
    }
    const auto topics = CO_TRY(co_await list_topics_of(admin_runner, owner));
    found.topics = topics.size();
    for (const api::TopicRow& topic : topics)
        found.topic_bytes += static_cast<uint64_t>(topic.bytes);
    const auto bucket = CO_TRY(co_await find_bucket(admin_runner, owner.name));
    found.has_bucket = bucket.has_value();
    if (!bucket) co_return found;
    found.files = bucket->files;
    const uint64_t unfinished = CO_TRY(co_await bytes_of_uploads(admin_runner, owner.name));
    found.file_bytes = bucket->bytes + bucket->old_bytes + unfinished;
    co_return found;
}

port::Task<Result<void>> provide(AdminRunner& admin_runner, Owner owner) {
    CO_TRY(co_await admin_runner.run(api::VhostCreate{owner.name}));
    CO_TRY(co_await admin_runner.run(api::FileCreate{owner.name}));
    co_return Result<void>();
}

// The bucket comes first. If a retention keeps one of its files, all other data is still there.
port::Task<Result<void>> erase(AdminRunner& admin_runner, Owner owner) {
    CO_TRY(co_await remove_bucket(admin_runner, owner.name));
    const auto topics = CO_TRY(co_await list_topics_of(admin_runner, owner));
    for (const api::TopicRow& topic : topics)
        CO_TRY(co_await remove_one(admin_runner, api::TopicDelete{topic.name}));
    CO_TRY(co_await empty_virtual_host(admin_runner, queue_prefix_of(owner)));
    CO_TRY(co_await remove_one(admin_runner, api::VhostDelete{owner.name}));
    CO_TRY(co_await admin_runner.run(api::FlushDb{}, owner.database));
    co_return Result<void>();
}

}  // namespace asterias::edge_application
