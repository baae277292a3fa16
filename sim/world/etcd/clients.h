// sim/world/etcd/clients.h: clients of the JSON routes of the etcd port. They record into an
// EtcdHistory. The references that they are given outlive them.
#pragma once

#include "proto/etcd/messages.h"
#include "sim/world/client.h"
#include "sim/world/etcd/history.h"
#include "sim/world/talkers/talker.h"

namespace asterias::sim {

// It sends transactions, reads and compactions, and keeps a lease for a while.
class EtcdWriter final : private Roamer {
public:
    EtcdWriter(port::Shard& shard, std::vector<port::Address> doors, Observations& seen,
               EtcdHistory& history, Prng prng)
        : Roamer(shard, std::move(doors), seen.strange, prng), seen_(seen), history_(history) {}

    // The clients have stopped, and it has read that no key with a lease is left.
    bool is_done() const { return is_done_; }

private:
    enum class Asked : uint8_t { Nothing, Txn, Range, Grant, Renew, Other };

    void begin() override { asked_ = Asked::Nothing; }
    void step() override;
    size_t read(const Bytes& available) override;
    void ask(Asked what, std::string_view route, const std::string& body);
    EtcdRequest& record();
    void transact();
    void read_keys(int64_t revision);
    bool mind_lease();
    void take_keys(const etcd::Header& header, const etcd::RangeResponse& range);
    void take_lease(Asked asked, const Bytes& body);
    void take_error(Asked asked, std::string_view body);

    Observations& seen_;
    EtcdHistory& history_;
    Asked asked_ = Asked::Nothing;
    Duration asked_at_{}, renewed_at_{};
    size_t request_ = 0;  // in the history
    int64_t lease_ = 0, asked_lease_ = 0;
    std::map<std::string, int64_t> mod_revisions_;  // as it has read them last
    bool asked_while_stopping_ = false, is_done_ = false;
};

// It watches a prefix, and goes on from the next revision on another connection.
class EtcdWatcher final : private Roamer {
public:
    EtcdWatcher(port::Shard& shard, std::vector<port::Address> doors, Observations& seen,
                EtcdHistory& history, std::string prefix, Prng prng)
        : Roamer(shard, std::move(doors), seen.strange, prng),
          seen_(seen),
          history_(history),
          prefix_(std::move(prefix)) {}

    bool is_up_to_date() const { return next_ > history_.known; }

private:
    void begin() override;
    void step() override;
    size_t read(const Bytes& available) override;
    void take(const etcd::WatchResponse& response);

    Observations& seen_;
    EtcdHistory& history_;
    const std::string prefix_;
    int64_t next_ = 1;
    size_t watch_ = 0;  // in the history
    bool is_in_body_ = false;
};

}  // namespace asterias::sim
