// These tests run random commands, and compare the results with much simpler models.
#include <list>

#include <gtest/gtest.h>

#include "base/prng.h"
#include "facet/queue/queue_test_bench.h"

namespace asterias::queue::model {
namespace {

class Dice {
public:
    explicit Dice(uint32_t seed) : random_(seed) {}
    size_t below(size_t end) { return random_.below(end); }
    std::string number(size_t end) { return std::to_string(below(end)); }

private:
    Prng random_;
};

struct Entry {
    enum class Place : uint8_t { Delayed, Ready, Leased };
    std::string body;
    size_t priority = 0;
    Place place = Place::Ready;
    int64_t until = 0, expires = INT64_MAX;
    uint64_t position = 0;
    bool has_returned = false;
    std::string receipt{};
};

// Models one queue with a back-off of 0 as a plain list.
struct ListQueue {
    std::list<Entry> entries;
    uint64_t positions = 0;

    void pass_to(int64_t now) {
        entries.sort([](auto& a, auto& b) {
            return std::tie(a.until, a.position) < std::tie(b.until, b.position);
        });
        for (Entry& entry : entries) {
            if (entry.place == Entry::Place::Ready || entry.until > now) continue;
            entry.has_returned |= entry.place == Entry::Place::Leased;
            if (!entry.has_returned) entry.position = ++positions;
            entry.place = Entry::Place::Ready;
        }
        entries.remove_if(
            [now](auto& e) { return e.place == Entry::Place::Ready && e.expires <= now; });
    }
    Entry* next() {
        const auto rank = [](const Entry& e) {
            return std::tuple(~e.priority, !e.has_returned, e.position);
        };
        Entry* best = nullptr;
        for (Entry& entry : entries)
            if (entry.place == Entry::Place::Ready && (!best || rank(entry) < rank(*best)))
                best = &entry;
        return best;
    }
    int64_t count(Entry::Place place) const {
        return std::ranges::count(entries, place, &Entry::place);
    }
};

void put_one(Bench& bench, ListQueue& model, Dice& dice, const std::string& body) {
    const auto delay = static_cast<int64_t>(dice.below(3) ? 0 : dice.below(3000));
    const auto ttl = static_cast<int64_t>(dice.below(4) ? 0 : 1 + dice.below(4000));
    Entry entry{body, dice.below(3), delay ? Entry::Place::Delayed : Entry::Place::Ready,
                bench.store.now_ms + delay};
    if (ttl) entry.expires = entry.until + ttl;
    entry.position = ++model.positions;
    bench.run(Call::Put, "q " + body + " PRIORITY " + std::to_string(entry.priority) + " DELAY " +
                             std::to_string(delay) + (ttl ? " TTL " + std::to_string(ttl) : ""));
    model.entries.push_back(entry);
}

void settle_one(Bench& bench, ListQueue& model, Dice& dice) {
    const auto entry = std::ranges::find(model.entries, Entry::Place::Leased, &Entry::place);
    if (entry == model.entries.end()) return;
    const std::string named = "q " + entry->receipt;
    const size_t what = dice.below(3), ms = 100 + dice.below(2000);
    entry->until = bench.store.now_ms + static_cast<int64_t>(ms);
    if (what == 0) {
        EXPECT_EQ(bench.say(Call::Extend, named + " " + std::to_string(ms)), "OK");
    } else if (what == 1) {
        EXPECT_EQ(bench.say(Call::Nack, named + " DELAY " + std::to_string(ms)), "1");
        entry->place = Entry::Place::Delayed;
        entry->has_returned = true;
    } else {
        EXPECT_EQ(bench.say(Call::Ack, named), "1");
        model.entries.erase(entry);
    }
}

TEST(QueueModel, AQueueOfTheRedisPortBehavesLikeAList) {
    for (uint32_t seed = 0; seed < 20; ++seed) {
        Dice dice(seed);
        Bench bench;
        ListQueue model;
        bench.run(Call::Create, "q BACKOFF 0 LEASE 700");
        for (int i = 0; i < 400; ++i) {
            const size_t what = dice.below(10);
            if (what < 4)
                put_one(bench, model, dice,
                        std::to_string(i) + std::string(dice.below(2) * 2000, 'x'));
            if (what == 4 || what == 5) settle_one(bench, model, dice);
            if (what == 6 || what == 7) {
                const kv::Reply taken = bench.run(Call::Take, "q");
                Entry* expected = model.next();
                ASSERT_EQ(taken.items.size(), expected ? 1U : 0U) << seed;
                if (!expected) continue;
                ASSERT_EQ(kv::member_of(taken.items[0], "body").text.view(), expected->body)
                    << seed;
                expected->receipt = kv::member_of(taken.items[0], "receipt").text.str();
                expected->place = Entry::Place::Leased;
                expected->until = bench.store.now_ms + 700;
            }
            bench.pass(what >= 8 ? static_cast<int64_t>(dice.below(400)) : 0);
            model.pass_to(bench.store.now_ms);
            ASSERT_EQ(bench.figure("q", "ready"), model.count(Entry::Place::Ready)) << seed;
            ASSERT_EQ(bench.figure("q", "delayed"), model.count(Entry::Place::Delayed)) << seed;
            ASSERT_EQ(bench.figure("q", "unacked"), model.count(Entry::Place::Leased)) << seed;
        }
        bench.run(Call::Delete, "q");
        bench.pass(10'000);
        EXPECT_EQ(bench.kinds(), "") << seed;
    }
}

bool matches(std::span<const std::string> pattern, std::span<const std::string> words) {
    if (pattern.empty()) return words.empty();
    if (pattern[0] == "#")
        return matches(pattern.subspan(1), words) ||
               (!words.empty() && matches(pattern, words.subspan(1)));
    return !words.empty() && (pattern[0] == "*" || pattern[0] == words[0]) &&
           matches(pattern.subspan(1), words.subspan(1));
}

TEST(QueueModel, ATopicExchangeRoutesAsPatternsMatch) {
    Dice dice(1);
    const auto draw = [&dice](std::string& text) {
        std::vector<std::string> words(dice.below(5));
        for (std::string& word : words) {
            word = std::array{"a", "ab", "*", "#", ""}[dice.below(words.size() > 1 ? 5 : 4)];
            text += (&word == &words[0] ? "" : ".") + word;
        }
        return words;
    };
    Bench bench;
    std::vector<std::vector<std::string>> patterns;
    for (int i = 0; i < 60; ++i) {
        std::string line = "amq.topic q" + std::to_string(i) + " ";
        bench.run(Call::Create, "q" + std::to_string(i));
        patterns.push_back(draw(line));
        ASSERT_EQ(bench.say(Call::Bind, line), "1");
    }
    for (int i = 0; i < 300; ++i) {
        std::string line = "amq.topic ";
        const auto words = draw(line);
        ASSERT_EQ(bench.run(Call::Publish, line + " m").integer,
                  std::ranges::count_if(patterns, [&](auto& one) { return matches(one, words); }))
            << line;
    }
}

Step random_step(Dice& dice, TestChannel& channel, uint64_t consumer) {
    constexpr std::string_view kArguments[] = {
        "{}",
        R"({"x-max-length":3,"x-dead-letter-exchange":"x0"})",
        R"({"x-expires":900})",
        R"({"x-max-length":1,"x-overflow":"reject-publish-dlx","x-dead-letter-exchange":"x1"})",
        R"({"x-message-ttl":200,"x-dead-letter-strategy":"at-least-once",)"
        R"("x-dead-letter-exchange":"x0"})",
        R"({"x-single-active-consumer":true,"x-queue-type":"quorum",)"
        R"("x-delivery-limit":1,"x-dead-letter-exchange":"x1"})",
        R"({"x-message-ttl":300,"x-max-priority":2,"x-dead-letter-exchange":"x1"})"};
    const size_t which = dice.below(std::size(kArguments)), what = dice.below(24);
    const Bytes queue = Bytes::copy("q" + std::to_string(which)),
                exchange = Bytes::copy("x" + dice.number(2));
    const uint16_t flags =
        std::array<uint16_t, 4>{0, 0, flag::kAutoDelete, flag::kExclusive}[dice.below(4)];
    if (what < 3)
        return {Verb::DeclareQueue,
                flags,
                queue,
                {},
                {},
                amqp::table_from_json(Bytes::copy(kArguments[which])).value()};
    if (what == 3) return {Verb::DeclareExchange, flags, exchange, Bytes::literal("fanout")};
    if (what < 6) return {Verb::Bind, 0, exchange, queue};
    if (what < 8) return consume_step(queue.view(), consumer, dice.below(3));
    if (what < 14) {
        Step step = publish_step(exchange.view(), "", std::string(dice.below(2) * 2000, 'm'));
        step.priority = static_cast<int64_t>(dice.below(3));
        return step;
    }
    if (what < 19)
        return {.verb = std::array{Verb::Ack, Verb::Ack, Verb::Reject, Verb::Requeue,
                                   Verb::Return}[what - 14],
                .number = 1 + dice.below(channel.orders.received),
                .count = 1 + dice.below(9)};
    if (what == 19) return {.verb = Verb::Cancel, .number = dice.below(consumer + 1)};
    if (what == 20)
        return {.verb = dice.below(2) ? Verb::Limit : Verb::Flow, .count = dice.below(3)};
    if (what == 21) return {Verb::Get, 0, queue};
    if (what == 22) return {dice.below(4) ? Verb::Purge : Verb::DeleteQueue, 0, queue};
    return {dice.below(4) ? Verb::Nothing : Verb::Close};
}

// The store also verifies each of its counters against its records with a CHECK.
TEST(QueueModel, ChannelsThatDoAnythingLeaveNoRecordBehind) {
    int64_t delivered = 0;
    for (uint32_t seed = 0; seed < 30; ++seed) {
        Dice dice(seed);
        Bench bench;
        std::array<std::optional<TestChannel>, 3> channels;
        for (uint64_t i = 1; i <= 500; ++i) {
            auto& channel = channels[dice.below(channels.size())];
            if (!channel) channel.emplace(bench, i);
            const Step step = random_step(dice, *channel, i);
            ASSERT_EQ(channel->send({step}).steps_run, 1U) << seed;
            delivered += std::ssize(std::exchange(channel->claims, {}));
            if (step.verb == Verb::Close) channel.reset();
            bench.pass(static_cast<int64_t>(dice.below(40)));
        }
        bench.run(Call::Timer, Bench::kHolder);
        bench.pass(0);
        for (const kv::Reply& queue : bench.run(Call::List, "COUNT 9").items) {
            EXPECT_EQ(
                kv::member_of(queue, "unacked").integer + kv::member_of(queue, "consumers").integer,
                0);
            bench.run(Call::Delete, kv::member_of(queue, "name").text.view());
        }
        bench.run(Call::DeleteExchange, "x0");
        bench.run(Call::DeleteExchange, "x1");
        bench.pass(1000);
        EXPECT_EQ(bench.kinds(), "") << seed;
        EXPECT_EQ(bench.head().definitions + bench.head().timers + bench.head().chores, 0U) << seed;
    }
    EXPECT_GT(delivered, 500);
}

}  // namespace
}  // namespace asterias::queue::model
