// facet/consumer/consumer_test_bench.h: a consumer store whose leases the test ends explicitly.
#pragma once

#include <gtest/gtest.h>

#include "facet/all/kv_test_store.h"
#include "facet/consumer/store.h"

namespace asterias::consumer {

struct Bench {
    kv::Store store;

    template <typename Request>
    Answer<typename Request::Result> call(const Request& request) {
        const kv::Command command = command_of(request);
        const kv::Reply reply = store.run(command);
        auto result = result_of<Request>(reply);
        EXPECT_TRUE(result || result.error() != Refusal::Other) << shown(reply);
        EXPECT_TRUE((result && command.is_write()) || store.last_writes == 0);
        return result;
    }
    template <typename Request>
    std::optional<Refusal> refusal(const Request& request) {
        const auto result = call(request);
        return result ? std::nullopt : std::optional(result.error());
    }

    // Returns the time to live of a lease, or 0 if there is no such lease.
    int64_t lease_ms(const std::string& id) const {
        const auto found = store.state.find(kv::data_key({}, kv::kLeaseDatabase, id));
        if (found == store.state.end()) return 0;
        return kv::decode_lease_timer(kv::decode_record(found->second).value().value)
            .value()
            .ttl_ms;
    }
    // Ends a lease. Returns false if there is no such lease.
    bool expire(const std::string& id) {
        if (lease_ms(id) == 0) return false;
        EXPECT_EQ(shown(store.run(kv::timer_command(kv::Facet::Consumers, Bytes::copy(id)))), "OK");
        return true;
    }
    // Lets time pass, and runs the sweep whenever its timer is due. Returns how often.
    size_t pass(int64_t ms) {
        const int64_t end_ms = store.now_ms + ms;
        size_t sweeps = 0;
        for (int64_t due_ms; (due_ms = store.head<Head>().sweep_ms) != 0 && due_ms <= end_ms;) {
            store.now_ms = std::max(store.now_ms, due_ms);
            if (!expire(key_of(Table::Sweep))) break;
            ++sweeps;
        }
        store.now_ms = end_ms;
        return sweeps;
    }
    // Returns the table letter of each stored element, and an L for each lease but the sweep's.
    std::string tables() const {
        std::string all;
        for (const auto& [key, value] : store.state) {
            if (kv::is_element(key.view()) && key.size() > kv::kElementPrefixBytes)
                all += static_cast<char>(key[kv::kElementPrefixBytes]);
            if (!kv::is_element(key.view()) && kv::database_of(key) == kv::kLeaseDatabase &&
                key != kv::data_key({}, kv::kLeaseDatabase, key_of(Table::Sweep)))
                all += 'L';
        }
        return all;
    }
    Offset offset(const std::string& group, const Partition& partition) {
        return call(ReadOffsets{group, {partition}}).value().offsets.at(0);
    }
};

inline Join join_of(Sender sender, std::vector<Protocol> protocols = {{"range"}}) {
    return {.sender = std::move(sender),
            .client = "client",
            .session_ms = 10'000,
            .rebalance_ms = 60'000,
            .protocol_type = "consumer",
            .protocols = std::move(protocols)};
}

}  // namespace asterias::consumer
