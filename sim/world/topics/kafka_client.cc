#include "sim/world/topics/kafka_client.h"

namespace asterias::sim {
namespace {

constexpr int32_t kRequestMs = 5000;
constexpr kafka::Code kPassingCodes[] = {
    kafka::Code::NotLeaderOrFollower,
    kafka::Code::RequestTimedOut,
    kafka::Code::CoordinatorLoadInProgress,
    kafka::Code::CoordinatorNotAvailable,
    kafka::Code::NotCoordinator,
    kafka::Code::KafkaStorageError,
    kafka::Code::ConcurrentTransactions,
    kafka::Code::UnstableOffsetCommit,
};

}  // namespace

size_t KafkaClient::read(const Bytes& available) {
    size_t at = 0;
    while (available.size() - at >= kafka::kLengthBytes) {
        const size_t length = kafka::length_at(available, at);
        if (available.size() - at - kafka::kLengthBytes < length) break;
        kafka::Reader in(available.slice(at + kafka::kLengthBytes, length));
        at += kafka::kLengthBytes + length;
        if (owed_.empty()) {
            in.set_failed();
        } else {
            const auto take = std::move(owed_.front());
            owed_.pop_front();
            take(in);
        }
        if (!in.ok()) breaches_.emplace_back("bytes that are no response of Kafka");
    }
    return at;
}

void KafkaClient::step() {
    if (!books_.seen.stopping && prng_.chance(0.003)) return hang_up();
    if (!owed_.empty()) return;
    if (!books_.is_created) return create_topic();
    const bool grows =
        books_.partitions < kSimPartitions && (books_.seen.stopping || prng_.chance(0.0004));
    grows ? add_partitions() : work();
}

bool KafkaClient::succeeds(Code code, std::string_view what, std::initializer_list<Code> expected) {
    const std::string text =
        std::string(what) + " answers " + std::to_string(std::to_underlying(code));
    if (books_.seen.say) books_.seen.say("kafka: " + text);
    if (code != Code::None && std::ranges::count(kPassingCodes, code) == 0 &&
        std::ranges::count(expected, code) == 0)
        breaches_.push_back("Kafka's " + text);
    return code == Code::None;
}

void KafkaClient::create_topic() {
    ask(4,
        kafka::create_topics::Request{{{std::string(kSimTopic), books_.partitions, -1}},
                                      kRequestMs},
        [this](const auto& response) {
            const Code code = response.topics.at(0).code;
            books_.is_created |= code == Code::None || code == Code::TopicAlreadyExists;
        });
}

// InvalidPartitions means that an earlier request has added them.
void KafkaClient::add_partitions() {
    ask(3,
        kafka::create_partitions::Request{{{std::string(kSimTopic), kSimPartitions}}, kRequestMs},
        [this](const auto& response) {
            const Code code = response.topics.at(0).code;
            if (code == Code::None || code == Code::InvalidPartitions)
                books_.partitions = kSimPartitions;
        });
}

KafkaClient::Batch KafkaClient::draw_batch(TopicHistory::Sent sent, records::Producer producer,
                                           int32_t& sequence) {
    Batch batch{sent.partition};
    std::vector<records::Record> all(prng_.between(1, 3));
    for (records::Record& record : all) {
        batch.records.push_back(books_.history.records.size());
        books_.history.records.push_back(sent);
        record.timestamp = -1;
        record.value = Bytes::copy(std::to_string(batch.records.back()));
    }
    batch.bytes = records::build(all, {.producer = producer,
                                       .base_sequence = sequence,
                                       .is_transactional = sent.transaction.has_value()})
                      .bytes;
    sequence += static_cast<int32_t>(all.size());
    return batch;
}

void KafkaClient::produce(Batch& batch, std::string_view transactional_id,
                          std::function<void(Code)> take) {
    kafka::produce::Request request{.acks = -1, .timeout_ms = kRequestMs};
    if (!transactional_id.empty()) request.transactional_id = transactional_id;
    request.topics = {{std::string(kSimTopic), {}, {{batch.partition, batch.bytes}}}};
    ask(11, std::move(request), [this, &batch, then = std::move(take)](const auto& response) {
        const Code code = code_of(response);
        int64_t offset = response.topics[0].partitions[0].base_offset;
        if (code != Code::None && offset != -1) breaches_.emplace_back("an error has an offset");
        if (code == Code::None) {
            batch.is_acknowledged = true;
            ++books_.sites["topics.acknowledged"];
            for (const size_t record : batch.records)
                books_.history.records[record].offset = offset++;
        }
        then(code);
    });
}

// As Kafka's clients do, it skips a producer's batches from an aborted offset to the next marker.
void KafkaClient::take_batches(const kafka::fetch::Partition& partition,
                               TopicHistory::Reading& reading) {
    std::multimap<int64_t, int64_t> aborted;  // producers, by their first offset
    for (const auto& [producer, first_offset] : partition.aborted.value())
        aborted.emplace(first_offset, producer);
    std::set<int64_t> skipped;
    for (const Bytes& batch : records::split(partition.records)) {
        const records::Head head = records::read_head(batch.view()).value();
        for (; !aborted.empty() && aborted.begin()->first <= head.last_offset();
             aborted.erase(aborted.begin()))
            skipped.insert(aborted.begin()->second);
        if (head.base_offset > reading.until) breaches_.emplace_back("the offsets have a gap");
        reading.until = head.last_offset() + 1;
        if (head.is_control) {
            skipped.erase(head.producer.id);
        } else if (skipped.contains(head.producer.id)) {
            ++books_.sites["topics.skipped"];
        } else {
            const std::vector<records::Record> all = records::read_records(batch).value();
            for (const records::Record& record : all)
                if (record.offset >= reading.from)
                    reading.records[record.offset] = std::stoull(record.value.value().str());
        }
    }
}

void KafkaClient::fetch(int32_t partition, int64_t offset, std::function<void(Fetched)> take) {
    const auto bytes_max = static_cast<int32_t>(prng_.chance(0.2) ? 200 : 100'000);
    kafka::fetch::Request request{
        .wait_ms = 50, .bytes_min = 1, .bytes_max = bytes_max, .isolation = 1};
    request.topics = {{std::string(kSimTopic),
                       {},
                       {{.index = partition, .offset = offset, .bytes_max = bytes_max}}}};
    ask(12, std::move(request),
        [this, partition, offset, then = std::move(take)](const auto& response) {
            const kafka::fetch::Partition& found = response.topics.at(0).partitions.at(0);
            if (!succeeds(found.code, "Fetch")) return;
            Fetched fetched{{partition, offset, offset}, found.end_offset};
            take_batches(found, fetched.reading);
            then(std::move(fetched));
        });
}

void KafkaClient::fetch_offset(std::string_view group, int32_t partition,
                               std::function<void(int64_t)> take) {
    kafka::offset_fetch::Request request{.group = std::string(group), .needs_stable = true};
    request.topics.emplace().push_back({std::string(kSimTopic), {}, {partition}});
    ask(7, std::move(request), [this, then = std::move(take)](const auto& response) {
        if (response.topics.empty()) return void(succeeds(response.code, "OffsetFetch"));
        const kafka::offset_fetch::Partition& found = response.topics[0].partitions.at(0);
        if (succeeds(found.code, "OffsetFetch")) then(found.offset);
    });
}

}  // namespace asterias::sim
