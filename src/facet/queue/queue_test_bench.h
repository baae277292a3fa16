// facet/queue/queue_test_bench.h: a store of queues with its leader's timer, and channels that talk
// to it as a gateway does.
#pragma once

#include <ranges>

#include "core/store/reply/map.h"
#include "facet/all/kv_test_store.h"
#include "facet/queue/requests.h"
#include "facet/queue/store.h"

namespace asterias::queue {

struct Bench {
    static constexpr std::string_view kHolder = "holder-1";
    kv::Store store;

    kv::Reply run(Call call, std::string_view line) {
        std::vector<Bytes> words;
        for (const auto word : std::views::split(line, ' '))
            words.push_back(Bytes::copy(std::string_view(word)));
        return store.run(command_of(call, std::move(words)));
    }
    std::string say(Call call, std::string_view line) { return shown(run(call, line)); }
    int64_t figure(std::string_view queue, std::string_view name) {
        return kv::member_of(run(Call::Info, queue), name).integer;
    }

    Head head() const { return store.head<Head>(); }
    void pass(int64_t ms) { store.pass<Head>(ms, kv::Facet::Queues, kTimerLease); }
    std::string kinds() const { return store.tables(); }
};

struct TestChannel {
    Bench& bench;
    QueueRequestBatch orders;
    std::vector<Claim> claims{};  // the claims that the channel has received

    TestChannel(Bench& owner, uint64_t number) : bench(owner) {
        bench.run(Call::Hold, Bench::kHolder);
        orders.session = orders.connection = amqp::Writer().raw(Bench::kHolder).u64(number).take();
        orders.may_open = orders.wants_claims = true;
    }
    Report send(std::vector<Step> steps) {
        orders.steps = std::move(steps);
        ++orders.sequence;
        return again();
    }
    // Sends the current batch again. An error is returned as a report without steps.
    Report again() {
        const kv::Reply reply = bench.store.run(command_of(Call::Orders, {encode(orders)}));
        if (reply.items.empty() || reply.items[0].kind == kv::Reply::Kind::Error) return {};
        auto report = decoded<Report>(reply.items[0].text);
        orders.may_open = false;
        for (const Claim& claim : report.claims)
            if (claim.number == orders.received) {
                claims.push_back(claim);
                ++orders.received;
            }
        return report;
    }
    // Fetches the new claims, and returns their bodies.
    std::string bodies() {
        send({});
        std::string all;
        for (const Claim& claim : std::exchange(claims, {}))
            all += (all.empty() ? "" : " ") + claim.message.content.body.str();
        return all;
    }
};

inline Step publish_step(std::string_view exchange, std::string_view key, std::string_view body) {
    return {.verb = Verb::Publish,
            .name = Bytes::copy(exchange),
            .key = Bytes::copy(key),
            .content = {amqp::Properties().write(), Bytes::copy(body)}};
}
inline Step consume_step(std::string_view queue, uint64_t number, uint64_t prefetch = 0) {
    return {.verb = Verb::Consume, .name = Bytes::copy(queue), .number = number, .count = prefetch};
}

}  // namespace asterias::queue
