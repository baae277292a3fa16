// OffsetCommit, TxnOffsetCommit and OffsetFetch.
#include "edge/kafka/coordinator/asking.h"
#include "edge/kafka/coordinator/handlers.h"
#include "wire/errors/kinds.h"

namespace asterias::edge_kafka {
namespace {

// Consumers see only committed records, so they need no leader epoch.
constexpr int32_t kNoLeaderEpoch = -1;

struct Committed {
    int32_t index = 0;
    int64_t offset = 0;
    Bytes metadata{};
    Code code = Code::None;
};

ByTopic<Committed> read_committed(kafka::Reader& in, bool has_leader_epoch, bool has_time = false) {
    return {in, [&] {
                Committed one{in.i32(), in.i64()};
                if (has_leader_epoch) in.i32();
                if (has_time) in.i64();
                one.metadata = in.text();
                in.tags();
                return one;
            }};
}

// Refuses invalid offsets. Returns the others, each with a pointer to its response code.
std::vector<std::pair<consumer::Offset, Code*>> sort_out(Exchange& exchange,
                                                         ByTopic<Committed>& request,
                                                         const KnownTopics& known) {
    std::vector<std::pair<consumer::Offset, Code*>> accepted;
    for (auto& [name, items] : request.topics) {
        const bool may_read = exchange.permits(resp::CommandId::TopicCommit, users::kRead, name);
        const KnownTopic& topic = known.at(name);
        for (Committed& item : items) {
            if (!may_read)
                item.code = Code::TopicAuthorizationFailed;
            else if (!topic.has(item.index))
                item.code = Code::UnknownTopicOrPartition;
            else if (item.metadata.size() > consumer::kOffsetMetadataBytesMax)
                item.code = Code::OffsetMetadataTooLarge;
            else
                accepted.emplace_back(
                    consumer::Offset{{name, item.index, topic.id}, item.offset, item.metadata},
                    &item.code);
        }
    }
    return accepted;
}

// Commits the offsets and writes the codes into `request`, which must outlive the task. With a
// transactional ID, the offsets take effect only when the transaction commits.
port::Task<> commit_all(Exchange& exchange, consumer::CommitLater call,
                        ByTopic<Committed>& request) {
    if (!may_use_group(exchange, call.commit.sender.group))
        co_return request.fail_rest(Code::GroupAuthorizationFailed);
    const auto known = co_await learn_topics(exchange, request.names());
    if (!known) co_return request.fail_rest(known.error());
    const auto accepted = sort_out(exchange, request, *known);
    Code code = Code::None;
    for (size_t from = 0; from < accepted.size(); from += consumer::kOffsetsMax) {
        const auto part = std::span(accepted).subspan(
            from, std::min(consumer::kOffsetsMax, accepted.size() - from));
        call.commit.offsets.clear();
        for (const auto& [offset, place] : part)
            call.commit.offsets.push_back(offset);
        if (code == Code::None) {
            kv::Command command = call.writer.transactional_id.empty()
                                      ? consumer::command_of(call.commit)
                                      : consumer::command_of(call);
            const kv::Reply reply = co_await exchange.run(std::move(command));
            code = errors::is(reply, errors::Unknown)
                       ? Code::RequestTimedOut
                       : code_in(coded_result<consumer::Commit>(exchange, reply));
        }
        for (const auto& [offset, place] : part)
            *place = code;
    }
    // librdkafka treats a commit as successful unless all partitions fail. These codes mean an
    // unknown outcome, so they are also correct for the offsets that were already stored.
    if (code == Code::RequestTimedOut || code == Code::CoordinatorNotAvailable)
        request.fail_rest(code);
}

struct Fetched {
    consumer::Offset stored{};
    Code code = Code::None;
};
using FetchedOffsets = std::map<std::string, std::map<int32_t, Fetched>>;

// Reads a group's offsets page by page, and limits their total size.
class OffsetReader {
public:
    // The references must outlive the reader.
    OffsetReader(Exchange& exchange, std::string group, FetchedOffsets& result)
        : exchange_(exchange), call_{std::move(group)}, result_(result) {}

    port::Task<Code> read_all() {
        Code code = co_await read_page();
        while (code == Code::None && !call_.from.empty())
            code = co_await read_page();
        std::erase_if(result_, [this](const auto& topic) {
            return !exchange_.allows(resp::CommandId::TopicGroups, users::kRead, topic.first) &&
                   !exchange_.allows(resp::CommandId::TopicCommit, users::kRead, topic.first);
        });
        co_return code;
    }

    // Reads the offsets of the partitions that are already listed in the result.
    port::Task<Code> read_named() {
        for (auto& [name, partitions] : result_) {
            const bool may_read = may_read_offsets(exchange_, name);
            for (auto& [index, fetched] : partitions) {
                if (!may_read) fetched.code = Code::TopicAuthorizationFailed;
                if (!may_read || name.size() > consumer::kNameBytesMax) continue;
                call_.partitions.push_back({name, index});
                if (call_.partitions.size() < consumer::kPageItems) continue;
                if (const Code code = co_await read_page(); code != Code::None) co_return code;
            }
        }
        if (call_.partitions.empty()) co_return Code::None;
        co_return co_await read_page();
    }

    static bool may_read_offsets(Exchange& exchange, std::string_view name) {
        return exchange.allows(resp::CommandId::TopicCommit, users::kRead, name) ||
               exchange.permits(resp::CommandId::TopicGroups, users::kRead, name);
    }

private:
    port::Task<Code> read_page() {
        const auto page = co_await consult(exchange_, call_);
        if (!page) co_return page.error();
        for (const consumer::Offset& offset : page->offsets) {
            result_[offset.partition.topic][offset.partition.index].stored = offset;
            bytes_ += sizeof offset + offset.partition.topic.size() + offset.metadata.size();
        }
        call_.partitions.clear();
        call_.from = page->next;
        const bool fits = bytes_ <= kRequestBytesMax && exchange_.may_hold(bytes_);
        co_return fits ? Code::None : Code::MessageTooLarge;
    }

    Exchange& exchange_;
    consumer::ReadOffsets call_;
    FetchedOffsets& result_;
    size_t bytes_ = 0;
};

// `result` must outlive the task. The topics are read after the offsets, so an offset with a
// different topic ID belongs to a deleted topic.
port::Task<Code> fetch_offsets(Exchange& exchange, std::string group, bool wants_all,
                               FetchedOffsets& result) {
    if (!OffsetReader::may_read_offsets(exchange, group)) co_return Code::GroupAuthorizationFailed;
    OffsetReader reader(exchange, std::move(group), result);
    port::Task<Code> reading = wants_all ? reader.read_all() : reader.read_named();
    if (const Code code = co_await std::move(reading); code != Code::None) co_return code;
    KnownTopics names;
    for (const auto& [name, partitions] : result)
        names[name];
    const auto known = co_await learn_topics(exchange, std::move(names));
    if (!known) co_return known.error();
    for (auto& [name, partitions] : result) {
        for (auto& [index, fetched] : partitions)
            if (fetched.stored.partition.topic_id != known->at(name).id)
                fetched.stored = {.partition = {}, .is_pending = fetched.stored.is_pending};
        if (wants_all)
            std::erase_if(partitions, [](const auto& one) {
                return one.second.stored.offset == -1 && !one.second.stored.is_pending;
            });
    }
    std::erase_if(result, [](const auto& topic) { return topic.second.empty(); });
    co_return Code::None;
}

}  // namespace

port::Task<> serve_offset_commit(Exchange& exchange) {
    consumer::CommitLater call{{}, {read_sender(exchange.in, exchange.version >= 7)}};
    // Skip the retention time, because offsets are kept until their group is deleted.
    if (exchange.version >= 2 && exchange.version <= 4) exchange.in.i64();
    auto request = read_committed(exchange.in, exchange.version >= 6, exchange.version == 1);
    if (!exchange.in.ok()) co_return;
    co_await commit_all(exchange, std::move(call), request);
    request.write_codes(begin_response(exchange, 3));
}

// This request goes to the group's coordinator, so its connection does not identify the producer.
port::Task<> serve_txn_offset_commit(Exchange& exchange) {
    kafka::Reader& in = exchange.in;
    consumer::CommitLater call{{in.text().str()}, {{in.text().str()}}};
    call.writer.producer = {in.i64(), in.i16()};
    if (exchange.version >= 3) {
        call.commit.sender.generation = in.i32();
        call.commit.sender.member = in.text().str();
        call.commit.sender.instance = in.text().str();
    }
    auto request = read_committed(in, exchange.version >= 2);
    if (!in.ok()) co_return;
    if (call.writer.transactional_id.empty())
        request.fail_rest(Code::InvalidRequest);
    else if (!may_use_transactions(exchange, call.writer.transactional_id))
        request.fail_rest(Code::TransactionalIdAuthorizationFailed);
    else
        co_await commit_all(exchange, std::move(call), request);
    request.write_codes(begin_response(exchange));
}

port::Task<> serve_offset_fetch(Exchange& exchange) {
    kafka::Reader& in = exchange.in;
    std::string group = in.text().str();
    FetchedOffsets result;
    const std::optional<size_t> topics = in.nullable_count();
    for (size_t i = 0; i < topics.value_or(0) && in.ok(); ++i) {
        auto& partitions = result[in.text().str()];
        for (const int32_t index : in.array([&in] { return in.i32(); }))
            partitions[index];
        in.tags();
    }
    const bool needs_stable = exchange.version >= 7 && in.boolean();
    if (!in.ok()) co_return;
    Code whole = co_await fetch_offsets(exchange, std::move(group), !topics, result);
    // The Java consumer of Kafka 3 fails on CoordinatorNotAvailable. After NotCoordinator,
    // librdkafka never starts the partitions, so only a node without a majority sends that code.
    if (whole == Code::CoordinatorNotAvailable)
        whole = exchange.parts.brokers.beyond_reach().empty() ? Code::CoordinatorLoadInProgress
                                                              : Code::NotCoordinator;
    if (whole != Code::None && (exchange.version >= 2 || !topics)) result.clear();
    kafka::Writer& out = begin_response(exchange, 3).count(result.size());
    for (auto& [name, partitions] : result) {
        out.text(name).count(partitions.size());
        for (auto& [index, fetched] : partitions) {
            if (needs_stable && fetched.stored.is_pending)
                fetched.code = Code::UnstableOffsetCommit;
            if (whole != Code::None) fetched.code = whole;
            if (fetched.code != Code::None) fetched.stored = {};
            out.i32(index).i64(fetched.stored.offset);
            if (exchange.version >= 5) out.i32(kNoLeaderEpoch);
            out.text(fetched.stored.metadata).code(fetched.code).tags();
        }
        out.tags();
    }
    if (exchange.version >= 2) out.code(whole);
    out.tags();
}

}  // namespace asterias::edge_kafka
