// sim/world/topics/producers.h: the producers of the Kafka port.
#pragma once

#include <array>

#include "sim/world/topics/kafka_client.h"

namespace asterias::sim {

class Producing : protected KafkaClient {
public:
    using KafkaClient::KafkaClient;

protected:
    // `then` is called if it has a new producer or epoch.
    void init(std::string_view transactional_id, std::function<void()> then);
    Batch draw(int32_t partition, std::optional<size_t> transaction);
    void finish() { books_.producers_done += !std::exchange(is_done_, true); }

    const uint64_t number_ = ++books_.producers;
    records::Producer producer_;

private:
    std::array<int32_t, kSimPartitions> sequences_{};
    bool is_done_ = false;
};

// It has up to five batches under way for each partition, and repeats them until they are stored.
class IdempotentProducer final : private Producing {
public:
    using Producing::Producing;

private:
    void work() override;

    std::array<std::deque<Batch>, kSimPartitions> windows_;
};

// It commits, aborts and abandons transactions. Each commits its own number as an offset, so the
// offset tells whether an unanswered commit has happened.
class TransactionalProducer final : private Producing {
public:
    using Producing::Producing;

private:
    enum class Next : uint8_t { Init, Recall, Begin, Add, Produce, AddOffsets, Offset, End, Rest };

    void work() override;
    void recall();
    void begin_transaction();
    void send_batch();
    void end_transaction();
    void abandon();
    template <typename Request>
    void call(Request request, std::function<void()> then);
    bool goes_on(Code code, std::string_view what, std::initializer_list<Code> expected = {});

    const std::string id_ = "writer" + std::to_string(number_);
    Next next_ = Next::Init;
    size_t transaction_ = 0;
    std::optional<size_t> in_doubt_;
    int64_t last_committed_ = -1;
    std::deque<Batch> batches_;  // the first is the next to add and send
    bool commits_ = false;
    Duration rests_until_{};
    // A request that the coordinator cannot tell from a later one may still be on its way. The
    // protocol cannot keep it out of the next transaction, so that gets a new epoch.
    uint64_t strays_ = 0;
    uint64_t known_connection_ = 0;  // the last one that the coordinator has answered on
};

}  // namespace asterias::sim
