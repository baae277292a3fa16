// sim/world/topics/epoch_member.h: a member of the group that uses the consumer protocol. It joins
// under a new ID each time, and sometimes with the classic protocol, so the group migrates in both
// directions. It is slow to give partitions up, and also commits for those that it has lost.
// history.h judges the answers.
#pragma once

#include "sim/world/topics/kafka_client.h"

namespace asterias::sim {

class EpochMember final : private KafkaClient {
public:
    using KafkaClient::KafkaClient;

private:
    struct Lease {
        size_t claim = 0;
        int32_t partition = 0;
        std::string member;
        int32_t epoch = 0;  // the last one in which the partition was assigned
    };
    enum class Next : uint8_t { Begin, Join, Sync, Beat };

    void work() override;
    void configure();
    void start_over();
    void doubt();
    bool stays(Code code, std::string_view what);
    void confirm(Ownership::Tick asked_at);
    void accept(std::set<int32_t> assigned, Ownership::Tick asked_at);
    void give_up_surplus();
    void commit();
    void leave();

    void beat();
    void join_classic();
    void sync_classic();
    void beat_classic();

    Next next_ = Next::Begin;
    bool is_classic_ = false, uses_pattern_ = false;
    std::string id_, assignor_;
    int32_t epoch_ = 0;
    // The last request may have been lost. `doubted_epoch_` is the epoch of the last such one.
    bool is_unanswered_ = false;
    int32_t doubted_epoch_ = 0;
    bool must_report_ = false;
    kafka::Uuid topic_id_;
    std::set<int32_t> assigned_;
    std::map<int32_t, Lease> owned_;
    std::deque<Lease> lost_;                            // the last few
    std::vector<kafka::join_group::Member> followers_;  // if it leads a classic group
};

}  // namespace asterias::sim
