// The reader uses librdkafka's simple consumer, which needs no consumer group and no right to one.
#include "tool/kafka/library_internal.h"
#include "tool/kafka/source.h"

namespace asterias::app::from_kafka {
namespace {

static_assert(Reader::kFromStart == RD_KAFKA_OFFSET_BEGINNING);

constexpr int kRefreshMs = 5000;

std::optional<Bytes> copy_of(const void* data, size_t size) {
    if (!data) return std::nullopt;
    return Bytes::copy({static_cast<const char*>(data), size});
}

Result<Reader::Event> record_event(const Partition& partition, const rd_kafka_message_t& message) {
    rd_kafka_timestamp_type_t type{};
    const int64_t time = RD(message_timestamp)(&message, &type);
    Reader::Event event{
        .partition = &partition,
        .record = {message.offset, type == RD_KAFKA_TIMESTAMP_NOT_AVAILABLE ? -1 : time,
                   copy_of(message.key, message.key_len), copy_of(message.payload, message.len)},
        .has_append_time = type == RD_KAFKA_TIMESTAMP_LOG_APPEND_TIME};
    rd_kafka_headers_t* headers = nullptr;
    const rd_kafka_resp_err_t code = RD(message_headers)(&message, &headers);
    if (code == RD_KAFKA_RESP_ERR__NOENT) return event;
    if (code)
        return fail(Errc::Corrupt, "the headers at the offset " + std::to_string(message.offset) +
                                       " of " + name_of(partition) + " cannot be read");
    const char* name = nullptr;
    const void* value = nullptr;
    for (size_t i = 0, size = 0; !RD(header_get_all)(headers, i, &name, &value, &size); ++i)
        event.record.headers.push_back({Bytes::copy(name), copy_of(value, size)});
    return event;
}

// After the errors that pass, librdkafka repeats its fetch. After a batch that it cannot decode, it
// would go on with the next one, so any other error has to end the import.
Result<> check_fetch_error(const Partition& partition, const rd_kafka_message_t& message) {
    const std::string text = copy_of(message.payload, message.len).value_or(Bytes()).str();
    switch (message.err) {
        case RD_KAFKA_RESP_ERR__AUTO_OFFSET_RESET:
        case RD_KAFKA_RESP_ERR_OFFSET_OUT_OF_RANGE:
            return fail(Errc::Conflict,
                        "Kafka no longer has the offset " + std::to_string(message.offset) +
                            " of " + name_of(partition) +
                            ". It has deleted records before they were read, or the topic was "
                            "created again. Run the command again to learn which");
        case RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED:
            return fail(Errc::Conflict, "the user of Kafka may not read the topic " +
                                            partition.topic +
                                            ". Grant it the right Read, or use --skip-topic");
        case RD_KAFKA_RESP_ERR__UNKNOWN_TOPIC:
        case RD_KAFKA_RESP_ERR__UNKNOWN_PARTITION:
        case RD_KAFKA_RESP_ERR__TRANSPORT:
        case RD_KAFKA_RESP_ERR__TIMED_OUT:
        case RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART:
        case RD_KAFKA_RESP_ERR_REQUEST_TIMED_OUT:
        case RD_KAFKA_RESP_ERR_NETWORK_EXCEPTION:
            return {};
        default:
            return fail(Errc::Corrupt, name_of(partition) + " cannot be read from Kafka: " + text);
    }
}

class LibraryReader final : public Reader {
public:
    explicit LibraryReader(std::unique_ptr<Handle> handle)
        : handle_(std::move(handle)), queue_(RD(queue_new)(handle_->get()), RD(queue_destroy)) {}
    ~LibraryReader() override {
        for (const auto& [key, partition] : started_)
            RD(consume_stop)(key.first, key.second);
    }

    Result<> start(const std::map<Partition, int64_t>& offsets) override {
        if (offsets.empty()) return {};
        for (const auto& [partition, offset] : offsets)
            if (!topics_.contains(partition.topic))
                topics_.try_emplace(partition.topic,
                                    RD(topic_new)(handle_->get(), partition.topic.c_str(), nullptr),
                                    RD(topic_destroy));
        // Without fresh metadata, a new partition would wait for the next periodic refresh.
        const rd_kafka_metadata_t* metadata = nullptr;
        if (!RD(metadata)(handle_->get(), 0, nullptr, &metadata, kRefreshMs))
            RD(metadata_destroy)(metadata);
        for (const auto& [partition, offset] : offsets) {
            rd_kafka_topic_t* topic = topics_.at(partition.topic).get();
            if (!topic || RD(consume_start_queue)(topic, partition.index, offset, queue_.get()))
                return fail(Errc::InvalidArgument, "librdkafka cannot read " + name_of(partition) +
                                                       ": " + RD(err2str)(RD(last_error)()));
            started_[{topic, partition.index}] = partition;
        }
        return {};
    }

    void stop(const Partition& partition) override {
        const Key key{topics_.at(partition.topic).get(), partition.index};
        RD(consume_stop)(key.first, key.second);
        started_.erase(key);
    }

    Result<std::optional<Event>> next(Duration wait) override {
        const auto wait_ms = static_cast<int>(std::chrono::ceil<milliseconds>(wait).count());
        for (;;) {
            const Owned<rd_kafka_message_t> message(
                RD(consume_queue)(queue_.get(), std::max(wait_ms, 0)), RD(message_destroy));
            if (!message || message->err) handle_->poll();
            if (!message) return std::nullopt;
            const auto found = started_.find({message->rkt, message->partition});
            if (found == started_.end()) continue;
            const Partition& partition = found->second;
            if (!message->err) return TRY(record_event(partition, *message));
            if (message->err == RD_KAFKA_RESP_ERR__PARTITION_EOF)
                return Event{.partition = &partition, .record = {message->offset}, .is_end = true};
            TRY(check_fetch_error(partition, *message));
            return std::nullopt;
        }
    }

private:
    using Key = std::pair<rd_kafka_topic_t*, int32_t>;

    std::unique_ptr<Handle> handle_;
    Owned<rd_kafka_queue_t> queue_;
    std::map<std::string, Owned<rd_kafka_topic_t>> topics_;
    std::map<Key, Partition> started_;
};

}  // namespace

// All partitions share one queue, so its bounds hold for the whole import. librdkafka 2.0 pauses
// for up to a second when the queue is full, so the queue holds about a second of work.
Result<std::unique_ptr<Reader>> Reader::open(const Properties& properties) {
    auto handle = TRY(Handle::open({.tuning = {{"client.id", "asterias-import"},
                                               {"queued.max.messages.kbytes", "98304"},
                                               {"queued.min.messages", "400000"},
                                               {"fetch.queue.backoff.ms", "20"},
                                               {"fetch.max.bytes", "8388608"},
                                               {"max.partition.fetch.bytes", "4194304"},
                                               {"fetch.wait.max.ms", "100"},
                                               {"topic.metadata.refresh.interval.ms", "30000"}},
                                    .given = properties,
                                    .fixed = {{"isolation.level", "read_committed"},
                                              {"auto.offset.reset", "error"},
                                              {"check.crcs", "true"},
                                              {"enable.partition.eof", "true"},
                                              {"enable.auto.commit", "false"},
                                              {"enable.auto.offset.store", "false"},
                                              {"allow.auto.create.topics", "false"}}}));
    return std::make_unique<LibraryReader>(std::move(handle));
}

}  // namespace asterias::app::from_kafka
