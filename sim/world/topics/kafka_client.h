// sim/world/topics/kafka_client.h: a client of the Kafka port. It creates the topic, and leaves the
// rest to its subclass. The answers that a connection still owes are lost with it.
#pragma once

#include <deque>
#include <set>

#include "proto/kafka/messages.h"
#include "proto/records/batch.h"
#include "sim/world/client.h"
#include "sim/world/talkers/talker.h"
#include "sim/world/topics/history.h"

namespace asterias::sim {

inline constexpr std::string_view kSimTopic = "events";
inline constexpr int32_t kSimPartitions = 4;

// What all clients of the topic share.
struct TopicBooks {
    Observations& seen;
    TopicHistory history{};
    std::map<std::string, uint64_t> sites{};
    bool is_created = false;
    // The partitions that clients may use. If they are fewer at first, a client adds the others.
    int32_t partitions = kSimPartitions;
    uint64_t producers = 0, producers_done = 0;
    // The member that has a partition, by leader, generation and partition.
    std::map<std::tuple<std::string, int32_t, int32_t>, std::string> owners{};
    // Partitions with offsets that the group has tried to commit, and that it has committed.
    std::set<std::pair<int32_t, int64_t>> offered{}, committed{};
    std::vector<int64_t> ends{};  // of the partitions that are in the log of the history
    // The group of the consumer protocol. `calm_since` is set when the faults have ended.
    bool has_group_settings = false;
    Ownership ownership{};
    std::optional<Ownership::Tick> calm_since{};
};

class KafkaClient : protected Roamer {
public:
    // `books` outlives it.
    KafkaClient(port::Shard& shard, std::vector<port::Address> doors, TopicBooks& books, Prng prng)
        : Roamer(shard, std::move(doors), books.seen.strange, prng), books_(books) {}

protected:
    using Code = kafka::Code;
    struct Batch {
        int32_t partition = 0;
        std::vector<size_t> records{};
        Bytes bytes{};
        bool is_acknowledged = false;
    };
    struct Fetched {
        TopicHistory::Reading reading;
        int64_t end = 0;
    };

    // One step while no answer is owed.
    virtual void work() = 0;
    // Sends the request, and later calls `take` with its response.
    template <typename Request, typename Take>
    void ask(int16_t version, Request request, Take take) {
        say(kafka::frame_request(version, std::move(request), "sim").str());
        owed_.emplace_back([version, then = std::move(take)](kafka::Reader& in) {
            auto response = kafka::read_response<Request>(in, version);
            if (in.require(in.at_end())) then(std::move(response));
        });
    }
    // True for no error. An error that is neither passing nor among `expected` is a breach.
    bool succeeds(Code code, std::string_view what, std::initializer_list<Code> expected = {});

    // Draws one to three records. `sequence` moves behind them.
    Batch draw_batch(TopicHistory::Sent sent, records::Producer producer, int32_t& sequence);
    // `batch` outlives the answer.
    void produce(Batch& batch, std::string_view transactional_id, std::function<void(Code)> take);
    // It reads committed records. `take` is called only if there is no error.
    void fetch(int32_t partition, int64_t offset, std::function<void(Fetched)> take);
    // The same holds here. It waits for the offsets of open transactions.
    void fetch_offset(std::string_view group, int32_t partition, std::function<void(int64_t)> take);
    // Returns the code of a response, or else that of its only partition.
    static Code code_of(const auto& response) {
        if constexpr (requires { response.code; })
            return response.code;
        else
            return response.topics.at(0).partitions.at(0).code;
    }

    TopicBooks& books_;

private:
    void begin() final { owed_.clear(); }
    void step() final;
    size_t read(const Bytes& available) final;
    void create_topic();
    void add_partitions();
    void take_batches(const kafka::fetch::Partition& partition, TopicHistory::Reading& reading);

    std::deque<std::function<void(kafka::Reader&)>> owed_;
};

}  // namespace asterias::sim
