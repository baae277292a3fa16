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
port::Task<Result<std::vector<Row>>> list_all(Errands& errands, resp::Request list) {
    std::vector<Row> rows;
    for (bool has_more = true; has_more;) {
        api::Option after;
        if (!rows.empty()) after = rows.back().name;
        const kv::Reply page =
            CO_TRY(co_await errands.run(resp::page_request(list, kRowsOfPage, after)));
        has_more = page.items.size() == kRowsOfPage;
        for (const kv::Reply& row : page.items)
            rows.push_back(kv::from_reply<Row>(row));
    }
    co_return rows;
}

// The list begins shortly before the name.
port::Task<Result<std::optional<api::BucketRow>>> find_bucket(Errands& errands, std::string name) {
    constexpr size_t kRows = 16;
    for (std::string after = name.substr(0, name.size() - 1); after < name;) {
        const api::FileBuckets list{.after = after, .count = kRows};
        const kv::Reply page = CO_TRY(co_await errands.run(list));
        for (api::BucketRow& row : kv::rows_from_reply<api::BucketRow>(page)) {
            if (row.name == name) co_return std::move(row);
            after = row.name;
        }
        if (page.items.size() < kRows) break;
    }
    co_return std::optional<api::BucketRow>();
}

// Counts the first page of uploads. An upload may end between the two commands.
port::Task<Result<uint64_t>> bytes_of_uploads(Errands& errands, std::string bucket) {
    const kv::Reply page = CO_TRY(co_await errands.run(api::FileUploads{bucket}));
    const auto uploads = kv::rows_from_reply<api::UploadRow>(page);
    uint64_t bytes = 0;
    for (const api::UploadRow& upload : uploads) {
        const auto parts = co_await errands.run(api::FileParts{upload.path, upload.upload});
        if (!parts && parts.error().code == Errc::NotFound) continue;
        if (!parts) co_return std::unexpected(parts.error());
        for (const api::PartRow& part : kv::rows_from_reply<api::PartRow>(*parts))
            bytes += part.bytes;
    }
    co_return bytes;
}

// A thing that has gone meanwhile is no error.
port::Task<Result<void>> remove_one(Errands& errands, resp::Request command) {
    const auto reply = co_await errands.run(std::move(command));
    if (reply || reply.error().code == Errc::NotFound) co_return Result<void>();
    co_return std::unexpected(reply.error());
}

// The built-in exchanges go with their virtual host.
port::Task<Result<void>> empty_virtual_host(Errands& errands, std::string prefix) {
    const auto queues = CO_TRY(co_await list_all<api::QueueRow>(errands, api::QueueList{prefix}));
    for (const api::QueueRow& queue : queues)
        CO_TRY(co_await remove_one(errands, api::QueueDelete{queue.name}));
    const auto exchanges =
        CO_TRY(co_await list_all<api::ExchangeRow>(errands, api::ExchangeList{prefix}));
    for (const api::ExchangeRow& exchange : exchanges) {
        const std::string_view name = exchange.name.view();
        if (name == prefix || name.starts_with(prefix + "amq.")) continue;
        CO_TRY(co_await remove_one(errands, api::ExchangeDelete{exchange.name}));
    }
    co_return Result<void>();
}

port::Task<Result<std::vector<api::TopicRow>>> list_topics_of(Errands& errands,
                                                              const Owner& owner) {
    return list_all<api::TopicRow>(errands, api::TopicList{users::topic_prefix_of(owner.name)});
}

// Returns false if the bucket was empty.
port::Task<Result<bool>> remove_some_files(Errands& errands, std::string bucket) {
    const api::FileVersions list{.prefix = bucket, .is_recursive = true};
    const kv::Reply reply = CO_TRY(co_await errands.run(list));
    const auto page = kv::from_reply<api::FileVersionPage>(reply);
    if (page.versioning == "off") {
        const api::FileDelete all{.path = bucket + "/", .is_prefix = true};
        CO_TRY(co_await remove_one(errands, all));
        co_return !page.versions.empty();
    }
    for (const api::FileVersionRow& version : page.versions) {
        const api::FileDelete one{.path = version.path,
                                  .version_id = version.version_id.value_or("null")};
        CO_TRY(co_await remove_one(errands, one));
    }
    co_return !page.versions.empty();
}

// The policy goes first, because it may deny the deletions.
port::Task<Result<void>> remove_bucket(Errands& errands, std::string bucket) {
    const auto row = CO_TRY(co_await find_bucket(errands, bucket));
    if (!row) co_return Result<void>();
    CO_TRY(co_await remove_one(errands, api::FilePolicy{.bucket = bucket, .set = ""}));
    for (bool had_files = true; had_files;)
        had_files = CO_TRY(co_await remove_some_files(errands, bucket));
    co_return co_await remove_one(errands, api::FileDrop{bucket});
}

}  // namespace

port::Task<Result<Holdings>> measure(Errands& errands, Owner owner) {
    const Errands::Size size = CO_TRY(co_await errands.size_of(owner.database));
    Holdings found{.keys = size.keys, .key_bytes = size.bytes};
    const api::QueueList list{queue_prefix_of(owner)};
    const auto queues = CO_TRY(co_await list_all<api::QueueRow>(errands, list));
    found.queues = queues.size();
    for (const api::QueueRow& queue : queues) {
        found.messages += queue.ready + queue.delayed + queue.unacked;
        found.queue_bytes += queue.bytes;
    }
    const auto topics = CO_TRY(co_await list_topics_of(errands, owner));
    found.topics = topics.size();
    for (const api::TopicRow& topic : topics)
        found.topic_bytes += static_cast<uint64_t>(topic.bytes);
    const auto bucket = CO_TRY(co_await find_bucket(errands, owner.name));
    found.has_bucket = bucket.has_value();
    if (!bucket) co_return found;
    found.files = bucket->files;
    const uint64_t unfinished = CO_TRY(co_await bytes_of_uploads(errands, owner.name));
    found.file_bytes = bucket->bytes + bucket->old_bytes + unfinished;
    co_return found;
}

port::Task<Result<void>> provide(Errands& errands, Owner owner) {
    CO_TRY(co_await errands.run(api::VhostCreate{owner.name}));
    CO_TRY(co_await errands.run(api::FileCreate{owner.name}));
    co_return Result<void>();
}

// The bucket comes first. If a retention keeps one of its files, all other data is still there.
port::Task<Result<void>> erase(Errands& errands, Owner owner) {
    CO_TRY(co_await remove_bucket(errands, owner.name));
    const auto topics = CO_TRY(co_await list_topics_of(errands, owner));
    for (const api::TopicRow& topic : topics)
        CO_TRY(co_await remove_one(errands, api::TopicDelete{topic.name}));
    CO_TRY(co_await empty_virtual_host(errands, queue_prefix_of(owner)));
    CO_TRY(co_await remove_one(errands, api::VhostDelete{owner.name}));
    CO_TRY(co_await errands.run(api::FlushDb{}, owner.database));
    co_return Result<void>();
}

}  // namespace asterias::edge_application
