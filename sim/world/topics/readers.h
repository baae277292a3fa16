// sim/world/topics/readers.h: the consumers of the Kafka port.
#pragma once

#include "sim/world/topics/kafka_client.h"

namespace asterias::sim {

// A member of the one consumer group. It reads its partitions from their committed offsets, and
// commits how far it has come.
class GroupMember final : private KafkaClient {
public:
    using KafkaClient::KafkaClient;

private:
    enum class Next : uint8_t { Join, Sync, Read };

    void work() override;
    void join();
    void sync();
    void read_on(int32_t partition, std::optional<int64_t>& position);
    void commit(int32_t partition, int64_t offset);
    void leave();
    bool stays(Code code, std::string_view what);

    Next next_ = Next::Join;
    std::string id_, leader_;
    int32_t generation_ = -1;
    std::vector<kafka::join_group::Member> members_;  // if it leads
    std::map<int32_t, std::optional<int64_t>> positions_;
};

// Once all producers are done, it reads each partition to its end into the log of the history.
class LogAuditor final : private KafkaClient {
public:
    using KafkaClient::KafkaClient;

private:
    void work() override;

    int64_t position_ = 0;
};

}  // namespace asterias::sim
