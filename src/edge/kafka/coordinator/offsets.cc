// OffsetCommit, TxnOffsetCommit and OffsetFetch.
#include "edge/kafka/cluster/listing.h"
#include "edge/kafka/coordinator/asking.h"
#include "edge/kafka/handlers.h"
#include "wire/errors/kinds.h"

namespace asterias::edge_kafka {
namespace {

using Committed = std::vector<kafka::offset_commit::AskedTopic>;

// Returns the response to a commit in which no partition has failed yet.
std::vector<kafka::TopicCodes> codes_for(const Committed& topics) {
    std::vector<kafka::TopicCodes> codes;
    for (const auto& topic : topics) {
        codes.push_back({topic.name, topic.id});
        for (const auto& partition : topic.partitions)
            codes.back().partitions.push_back({partition.index});
    }
    return codes;
}

struct AcceptedOffset {
    consumer::Offset offset;
    int32_t leader_epoch = -1;
    Code* place = nullptr;  // in the response
};

// Writes the errors of invalid offsets into `codes`, and returns the other offsets.
std::vector<AcceptedOffset> sort_out(Exchange& exchange, const Committed& topics,
                                     const KnownTopics& known,
                                     std::vector<kafka::TopicCodes>& codes) {
    std::vector<AcceptedOffset> accepted;
    for (size_t i = 0; i < topics.size(); ++i) {
        const auto& [name, id, items] = topics[i];
        const KnownTopic& topic = known.at(name);
        const Code refusal = id && id != uuid_of(topic.id) ? Code::UnknownTopicId
                             : exchange.permits(Action::CommitOffsetsOfTopic, name)
                                 ? Code::None
                                 : Code::TopicAuthorizationFailed;
        for (size_t at = 0; const auto& item : items) {
            Code& code = codes[i].partitions[at++].code;
            if (refusal != Code::None)
                code = refusal;
            else if (!topic.has(item.index))
                code = Code::UnknownTopicOrPartition;
            else if (item.metadata.size() > exchange.parts.options.offset_metadata_bytes_max)
                code = refuse_by_setting(exchange, Code::OffsetMetadataTooLarge,
                                         "the metadata of an offset",
                                         "kafka-offset-metadata-bytes-max");
            else
                accepted.emplace_back(
                    consumer::Offset{
                        {name, item.index, topic.id}, item.offset, Bytes::copy(item.metadata)},
                    item.leader_epoch, &code);
        }
    }
    return accepted;
}

// Puts as many of the first offsets into `commit` as one step takes, and returns those.
std::span<const AcceptedOffset> fill_step(consumer::Commit& commit,
                                          std::span<const AcceptedOffset> offsets) {
    constexpr size_t kBytesOfStep = 4 * 1024 * 1024;
    commit.offsets.clear();
    commit.leader_epochs.clear();
    for (size_t bytes = 0; const auto& [offset, leader_epoch, place] : offsets) {
        commit.offsets.push_back(offset);
        commit.leader_epochs.push_back(leader_epoch);
        bytes +=
            commit.sender.group.size() + offset.partition.topic.size() + offset.metadata.size();
        if (commit.offsets.size() == consumer::kOffsetsMax || bytes >= kBytesOfStep) break;
    }
    return offsets.first(commit.offsets.size());
}

// Commits the offsets and writes the outcomes into `codes`. With a transactional ID, the offsets
// take effect only when the transaction commits. The references must outlive the task.
port::Task<> commit_all(Exchange& exchange, consumer::CommitLater call, Committed topics,
                        std::vector<kafka::TopicCodes>& codes) {
    if (!may_use_group(exchange, call.commit.sender.group))
        co_return fail_rest(codes, Code::GroupAuthorizationFailed);
    if (!co_await name_topics(exchange, topics))
        co_return fail_rest(codes, Code::CoordinatorLoadInProgress);
    const auto known = co_await learn_topics(exchange, names_in(topics));
    if (!known) co_return fail_rest(codes, known.error());
    const auto accepted = sort_out(exchange, topics, *known, codes);
    Code code = Code::None;
    for (std::span<const AcceptedOffset> rest = accepted; !rest.empty();) {
        const auto part = fill_step(call.commit, rest);
        rest = rest.subspan(part.size());
        if (code == Code::None) {
            auto step = call.writer.transactional_id.empty() ? run_call(exchange, call.commit)
                                                             : run_call(exchange, call);
            const kv::Reply reply = co_await std::move(step);
            code = errors::is(reply, errors::Unknown)
                       ? Code::RequestTimedOut
                       : code_in(coded_result<consumer::Commit>(exchange, reply));
        }
        for (const AcceptedOffset& one : part)
            *one.place = code;
    }
    // librdkafka treats a commit as successful unless all partitions fail. These codes mean an
    // unknown outcome, so they are also correct for the offsets that were already stored.
    if (code == Code::RequestTimedOut || code == Code::CoordinatorNotAvailable)
        fail_rest(codes, code);
}

struct Fetched {
    consumer::Offset stored{};
    int32_t leader_epoch = -1;
    Code code = Code::None;
};
struct FetchedTopic {
    kafka::Uuid id{};
    std::map<int32_t, Fetched> partitions{};
};
using FetchedOffsets = std::map<std::string, FetchedTopic>;

// Reads a group's offsets page by page, and limits their total size.
class OffsetReader {
public:
    // The references must outlive the reader.
    OffsetReader(Exchange& exchange, consumer::ReadOffsets call, FetchedOffsets& result)
        : exchange_(exchange), call_(std::move(call)), result_(result) {}

    port::Task<Code> read_all() {
        Code code = co_await read_page();
        while (code == Code::None && !call_.from.empty())
            code = co_await read_page();
        std::erase_if(result_, [this](const auto& topic) {
            return !exchange_.allows(Action::ReadOffsetsOfTopic, topic.first);
        });
        co_return code;
    }

    // Reads the offsets of the partitions that are already listed in the result.
    port::Task<Code> read_named() {
        for (auto& [name, topic] : result_) {
            const bool may_read = exchange_.permits(Action::ReadOffsetsOfTopic, name);
            for (auto& [index, fetched] : topic.partitions) {
                if (!may_read) fetched.code = Code::TopicAuthorizationFailed;
                if (!may_read || name.size() > consumer::kNameBytesMax) continue;
                call_.partitions.push_back({name, index});
                if (call_.partitions.size() < kNamedOfRead) continue;
                if (const Code code = co_await read_page(); code != Code::None) co_return code;
            }
        }
        if (call_.partitions.empty()) co_return Code::None;
        co_return co_await read_page();
    }

private:
    // Even with the longest metadata, so many offsets fit into one reply.
    static constexpr size_t kNamedOfRead = consumer::kPageItems / 2;

    port::Task<Code> read_page() {
        const auto page = co_await consult(exchange_, call_);
        if (!page) co_return page.error();
        bool fits = exchange_.held_bytes() <= kRequestBytesMax;
        for (size_t i = 0; const consumer::Offset& offset : page->offsets) {
            result_[offset.partition.topic].partitions[offset.partition.index] = {
                offset, consumer::epoch_at(page->leader_epochs, i++)};
            fits &= exchange_.may_add(sizeof offset + offset.partition.topic.size() +
                                      offset.metadata.size());
        }
        call_.partitions.clear();
        call_.from = page->next;
        co_return fits ? Code::None : Code::MessageTooLarge;
    }

    Exchange& exchange_;
    consumer::ReadOffsets call_;
    FetchedOffsets& result_;
};

// `result` must outlive the task. The topics are read after the offsets, so an offset with a
// different topic ID belongs to a deleted topic.
port::Task<Code> fetch_offsets(Exchange& exchange, consumer::ReadOffsets call, bool wants_all,
                               FetchedOffsets& result) {
    if (!exchange.permits(Action::ReadOffsetsOfGroup, call.group))
        co_return Code::GroupAuthorizationFailed;
    OffsetReader reader(exchange, std::move(call), result);
    port::Task<Code> reading = wants_all ? reader.read_all() : reader.read_named();
    if (const Code code = co_await std::move(reading); code != Code::None) co_return code;
    KnownTopics names;
    for (const auto& [name, topic] : result)
        names[name];
    const auto known = co_await learn_topics(exchange, std::move(names));
    if (!known) co_return known.error();
    for (auto& [name, topic] : result) {
        auto& partitions = topic.partitions;
        if (!topic.id) topic.id = uuid_of(known->at(name).id);
        for (auto& [index, fetched] : partitions)
            if (fetched.stored.partition.topic_id != known->at(name).id)
                fetched.stored = {.partition = {}, .is_pending = fetched.stored.is_pending};
        if (wants_all)
            std::erase_if(partitions, [](const auto& one) {
                return one.second.stored.offset == -1 && !one.second.stored.is_pending;
            });
    }
    std::erase_if(result, [](const auto& topic) { return topic.second.partitions.empty(); });
    co_return Code::None;
}

// A higher epoch than ours comes from another cluster. With it, the Java consumer would ignore all
// our metadata as outdated, and librdkafka would take our records for older and stop committing.
int32_t shown_epoch(const Fetched& fetched) {
    return fetched.stored.offset == -1 || fetched.leader_epoch > kLeaderEpoch
               ? -1
               : fetched.leader_epoch;
}

// The references must outlive the task.
port::Task<kafka::offset_fetch::Group> answer_group(Exchange& exchange,
                                                    kafka::offset_fetch::AskedGroup& asked,
                                                    bool needs_stable) {
    kafka::offset_fetch::Group group{asked.name};
    FetchedOffsets result;
    if (asked.topics && !co_await name_topics(exchange, *asked.topics))
        co_return kafka::offset_fetch::Group{.name = asked.name,
                                             .code = Code::CoordinatorLoadInProgress};
    for (size_t i = 0; asked.topics && i < asked.topics->size(); ++i) {
        const auto& [name, id, indexes] = (*asked.topics)[i];
        const bool is_unknown = id && name.empty();
        if (is_unknown) group.topics.push_back({name, id});
        for (const int32_t index : indexes)
            if (is_unknown)
                group.topics.back().partitions.push_back(
                    {.index = index, .code = Code::UnknownTopicId});
            else
                result[name].partitions[index];
        if (id && !is_unknown) result[name].id = id;
    }
    const consumer::ReadOffsets call{
        .group = asked.name, .member = asked.member, .member_epoch = asked.member_epoch};
    Code& whole = group.code = co_await fetch_offsets(exchange, call, !asked.topics, result);
    // The Java consumer of Kafka 3 fails on CoordinatorNotAvailable. After NotCoordinator,
    // librdkafka never starts the partitions, so only a node without a majority sends that code.
    if (whole == Code::CoordinatorNotAvailable)
        whole = exchange.parts.brokers.beyond_reach().empty() ? Code::CoordinatorLoadInProgress
                                                              : Code::NotCoordinator;
    if (whole != Code::None && (exchange.version >= 2 || !asked.topics))
        co_return kafka::offset_fetch::Group{.name = asked.name, .code = whole};
    for (auto& [name, topic] : result) {
        auto& partitions = group.topics.emplace_back(name, topic.id).partitions;
        for (auto& [index, fetched] : topic.partitions) {
            if (needs_stable && fetched.stored.is_pending)
                fetched.code = Code::UnstableOffsetCommit;
            if (whole != Code::None) fetched.code = whole;
            if (fetched.code != Code::None) fetched.stored = {};
            partitions.push_back({.index = index,
                                  .offset = fetched.stored.offset,
                                  .leader_epoch = shown_epoch(fetched),
                                  .metadata = fetched.stored.metadata.str(),
                                  .code = fetched.code});
        }
    }
    co_return group;
}

// The references must outlive the task.
port::Task<bool> answer_into(Exchange& exchange, kafka::offset_fetch::AskedGroup& asked,
                             bool needs_stable, kafka::offset_fetch::Group& group) {
    group = co_await answer_group(exchange, asked, needs_stable);
    co_return !is_of_cluster(group.code) && group.code != Code::NotCoordinator;
}

}  // namespace

port::Task<kafka::offset_commit::Response> serve_offset_commit(
    Exchange& exchange, kafka::offset_commit::Request request) {
    consumer::CommitLater call{
        {}, {{request.group, request.member, request.instance, request.generation}}};
    call.commit.kept_ms = request.retention_ms > 0 ? request.retention_ms : consumer::kUsualTime;
    kafka::offset_commit::Response response{.topics = codes_for(request.topics)};
    co_await commit_all(exchange, std::move(call), std::move(request.topics), response.topics);
    co_return response;
}

// This request goes to the group's coordinator, so its connection does not identify the producer.
port::Task<kafka::txn_offset_commit::Response> serve_txn_offset_commit(
    Exchange& exchange, kafka::txn_offset_commit::Request request) {
    consumer::CommitLater call{
        {request.transactional_id, {request.producer_id, request.producer_epoch}},
        {{request.group, request.member, request.instance, request.generation}}};
    Committed topics;
    for (auto& [name, partitions] : request.topics) {
        topics.push_back({std::move(name)});
        for (auto& one : partitions)
            topics.back().partitions.push_back(
                {one.index, one.offset, one.leader_epoch, -1, std::move(one.metadata)});
    }
    kafka::txn_offset_commit::Response response{.topics = codes_for(topics)};
    if (request.transactional_id.empty())
        fail_rest(response.topics, Code::InvalidRequest);
    else if (!may_use_transactions(exchange, request.transactional_id))
        fail_rest(response.topics, Code::TransactionalIdAuthorizationFailed);
    else
        co_await commit_all(exchange, std::move(call), std::move(topics), response.topics);
    co_return response;
}

port::Task<kafka::offset_fetch::Response> serve_offset_fetch(Exchange& exchange,
                                                             kafka::offset_fetch::Request request) {
    using kafka::offset_fetch::Response;
    if (exchange.version < 8)
        request.groups = {{.name = std::move(request.group), .topics = std::move(request.topics)}};
    Response response;
    if (!exchange.may_add(request.groups.size() * sizeof response.groups[0])) co_return Response{};
    for (const auto& asked : request.groups)
        response.groups.push_back({.name = asked.name, .code = Code::CoordinatorLoadInProgress});
    const auto answer = [&](size_t i) {
        return answer_into(exchange, request.groups[i], request.needs_stable, response.groups[i]);
    };
    co_await serve_together(exchange, request.groups.size(), answer);
    if (exchange.version >= 8) co_return response;
    co_return Response{.topics = std::move(response.groups[0].topics),
                       .code = response.groups[0].code};
}

}  // namespace asterias::edge_kafka
