#include "load/log_sessions.h"

#include <charconv>
#include <chrono>

#include <fmt/format.h>

#include "base/prng.h"
#include "proto/kafka/frame.h"
#include "proto/records/batch.h"
#include "wire/json/writer.h"

namespace asterias::load {
namespace {

// Consecutive slices of random bytes, which repeat only far beyond the window of a compressor.
class Noise {
public:
    explicit Noise(uint64_t seed) : prng_(seed) {}

    Bytes next(size_t bytes) {
        if (pool_.size() < bytes) fill(std::max(bytes, kPoolBytes));
        if (at_ + bytes > pool_.size()) at_ = 0;
        return pool_.slice(std::exchange(at_, at_ + bytes), bytes);
    }

private:
    static constexpr size_t kPoolBytes = 4 * 1024 * 1024;

    void fill(size_t bytes) {
        BytesBuilder out(bytes + sizeof(uint64_t));
        while (out.size() < bytes) {
            const uint64_t word = prng_.next();
            out.append(&word, sizeof word);
        }
        pool_ = out.take();
    }

    Prng prng_;
    Bytes pool_;
    size_t at_ = 0;
};

class KafkaSession final : public Session {
public:
    KafkaSession(std::string topic, int32_t partition, uint32_t batch, uint64_t seed)
        : topic_(std::move(topic)), partition_(partition), batch_(batch), noise_(seed) {}

    void greet(std::string&) override {}

    void ask(const Request& asked, std::string& out) override {
        using namespace std::chrono;
        const int64_t time = records_.empty() ? system_clock::now().time_since_epoch() / 1ms
                                              : records_.front().timestamp;
        records_.push_back({.timestamp = time, .value = noise_.next(asked.value.size())});
        if (records_.size() < batch_) return;
        const Bytes batch = records::build(records_).bytes;
        records_.clear();
        kafka::Writer head;
        head.i16(std::to_underlying(kafka::ApiKey::Produce)).i16(kVersion).i32(0).text("load");
        head.null_text().i16(-1).i32(30'000);
        head.count(1).text(topic_).count(1).i32(partition_).count(batch.size());
        out += kafka::Writer().count(head.size() + batch.size()).take().view();
        out += head.take().view();
        out += batch.view();
    }

    size_t receive(const Bytes& input, std::string&, Finished& finished) override {
        size_t at = 0;
        while (input.size() - at >= kafka::kLengthBytes) {
            const size_t length = kafka::length_at(input, at);
            if (input.size() - at - kafka::kLengthBytes < length) break;
            kafka::Reader in(input.slice(at + kafka::kLengthBytes, length));
            at += kafka::kLengthBytes + length;
            in.i32(), in.count(), in.text(), in.count(), in.i32();
            const int16_t code = in.i16();
            finished.broken |= !in.ok();
            if (code != 0) finished.first_failure = fmt::format("Kafka's error {}", code);
            for (uint32_t i = 0; code != 0 && i < batch_; ++i)
                finished.failed.push_back(finished.done + i);
            finished.done += batch_;
        }
        return at;
    }

private:
    static constexpr int16_t kVersion = 7;

    const std::string topic_;
    const int32_t partition_;
    const uint32_t batch_;
    Noise noise_;
    std::vector<records::Record> records_;
};

class NatsSession final : public Session {
public:
    NatsSession(std::string subject, uint64_t seed)
        : subject_(std::move(subject)), inbox_(fmt::format("in.{}", seed)), noise_(seed) {}

    void greet(std::string& out) override {
        out += fmt::format("CONNECT {}\r\nSUB {} 1\r\n",
                           json::Object().add("verbose", false).text(), inbox_);
    }

    void ask(const Request& asked, std::string& out) override {
        fmt::format_to(std::back_inserter(out), "PUB {} {} {}\r\n", subject_, inbox_,
                       asked.value.size());
        out.append(noise_.next(asked.value.size()).view()).append("\r\n");
    }

    size_t receive(const Bytes& input, std::string& out, Finished& finished) override {
        std::string_view rest = input.view();
        for (size_t end = 0; (end = rest.find("\r\n")) != std::string_view::npos;) {
            const std::string_view line = rest.substr(0, end);
            if (line.starts_with("MSG ")) {
                size_t bytes = 0;
                std::from_chars(&line[line.rfind(' ') + 1], line.end(), bytes);
                if (rest.size() < end + bytes + 4) break;
                if (const auto ack = rest.substr(end + 2, bytes); ack.contains("\"error\"")) {
                    finished.failed.push_back(finished.done);
                    finished.first_failure = ack;
                }
                ++finished.done;
                end += bytes + 2;
            } else if (line == "PING") {
                out += "PONG\r\n";
            } else if (line.starts_with("-ERR")) {
                finished.broken = true;
                finished.first_failure = line;
            }
            rest.remove_prefix(end + 2);
        }
        return input.size() - rest.size();
    }

private:
    const std::string subject_, inbox_;
    Noise noise_;
};

}  // namespace

std::unique_ptr<Session> make_kafka_session(std::string topic, int32_t partition, uint32_t batch,
                                            uint64_t seed) {
    return std::make_unique<KafkaSession>(std::move(topic), partition, batch, seed);
}

std::unique_ptr<Session> make_nats_session(std::string subject, uint64_t seed) {
    return std::make_unique<NatsSession>(std::move(subject), seed);
}

}  // namespace asterias::load
