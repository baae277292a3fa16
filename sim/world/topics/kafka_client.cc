#include "sim/world/topics/kafka_client.h"

namespace asterias::sim {
namespace {

using kafka::ApiKey;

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

void KafkaClient::ask(ApiKey key, int16_t version, kafka::Writer& body, Take take) {
    kafka::Writer request;
    request.i16(std::to_underlying(key)).i16(version).i32(0).text("sim").raw(body.take());
    say(kafka::Writer().bytes(request.take()).take().str());
    owed_.push_back(std::move(take));
}

size_t KafkaClient::read(const Bytes& available) {
    size_t at = 0;
    while (available.size() - at >= kafka::kLengthBytes) {
        const size_t length = kafka::length_at(available, at);
        if (available.size() - at - kafka::kLengthBytes < length) break;
        kafka::Reader in(available.slice(at + kafka::kLengthBytes, length));
        at += kafka::kLengthBytes + length;
        in.i32();  // the correlation
        if (owed_.empty()) {
            in.set_failed();
        } else {
            const Take take = std::move(owed_.front());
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
    kafka::Writer out;
    out.count(1).text(kSimTopic).i32(books_.partitions).i16(-1).count(0).count(0).i32(5000);
    ask(ApiKey::CreateTopics, 0, out, [this](kafka::Reader& in) {
        in.count();
        in.text();
        const Code code{in.i16()};
        books_.is_created |= code == Code::None || code == Code::TopicAlreadyExists;
    });
}

// InvalidPartitions means that an earlier request has added them.
void KafkaClient::add_partitions() {
    kafka::Writer out;
    out.count(1).text(kSimTopic).i32(kSimPartitions).count(0).i32(5000).boolean(false);
    ask(ApiKey::CreatePartitions, 0, out, [this](kafka::Reader& in) {
        in.i32();
        in.count();
        in.text();
        const Code code{in.i16()};
        if (code == Code::None || code == Code::InvalidPartitions)
            books_.partitions = kSimPartitions;
    });
}

kafka::Code KafkaClient::read_only_code(kafka::Reader& in) {
    in.count();
    in.text();
    in.count();
    in.i32();
    return Code{in.i16()};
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
    kafka::Writer out;
    transactional_id.empty() ? out.null_text() : out.text(transactional_id);
    out.i16(-1).i32(5000).count(1).text(kSimTopic).count(1).i32(batch.partition).bytes(batch.bytes);
    ask(ApiKey::Produce, 3, out, [this, &batch, then = std::move(take)](kafka::Reader& in) {
        const Code code = read_only_code(in);
        int64_t offset = in.i64();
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
void KafkaClient::take_batches(kafka::Reader& in, TopicHistory::Reading& reading) {
    std::multimap<int64_t, int64_t> aborted;  // producers, by their first offset
    for (size_t left = in.count(); left > 0; --left) {
        const int64_t producer = in.i64();
        aborted.emplace(in.i64(), producer);
    }
    std::set<int64_t> skipped;
    for (const Bytes& batch : records::split(in.bytes())) {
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
    kafka::Writer out;
    out.i32(-1).i32(50).i32(1).i32(bytes_max).i8(1).count(1).text(kSimTopic);
    out.count(1).i32(partition).i64(offset).i32(bytes_max);
    ask(ApiKey::Fetch, 4, out,
        [this, partition, offset, then = std::move(take)](kafka::Reader& in) {
            in.i32();
            if (!succeeds(read_only_code(in), "Fetch")) return;
            Fetched fetched{{partition, offset, offset}, in.i64()};
            in.i64();  // the stable offset
            take_batches(in, fetched.reading);
            then(std::move(fetched));
        });
}

void KafkaClient::fetch_offset(std::string_view group, int32_t partition,
                               std::function<void(int64_t)> take) {
    kafka::Writer out(true);
    out.tags()
        .text(group)
        .count(1)
        .text(kSimTopic)
        .count(1)
        .i32(partition)
        .tags()
        .boolean(true)
        .tags();
    ask(ApiKey::OffsetFetch, 7, out, [this, then = std::move(take)](kafka::Reader& in) {
        in.set_flexible(true);
        in.tags();
        in.i32();
        if (in.count() == 0) return void(succeeds(Code{in.i16()}, "OffsetFetch"));
        in.text();
        in.count();
        in.i32();
        const int64_t offset = in.i64();
        in.i32();
        in.text();
        if (succeeds(Code{in.i16()}, "OffsetFetch")) then(offset);
    });
}

}  // namespace asterias::sim
