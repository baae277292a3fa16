// Random producers, transactions, trims and times on one partition, against a list of its records.
#include <set>

#include <gtest/gtest.h>

#include "base/prng.h"
#include "facet/topic/topic_test_bench.h"

namespace asterias::topic::model {
namespace {

using records::Record;

class Trial {
public:
    Trial(uint64_t seed, bool compacts, bool deletes)
        : random_(seed), compacts_(compacts), deletes_(deletes) {
        bench_.configure({{"cleanup.policy", !compacts ? "delete"
                                             : deletes ? "compact,delete"
                                                       : "compact"},
                          {"retention.ms", "20m"},
                          {"retention.bytes", seed % 2 ? "-1" : "3000"},
                          {"retention.from", seed % 5 ? "append" : "record"},
                          {"compression.type", seed % 7 ? "producer" : "lz4"},
                          {"delete.retention.ms", "2m"},
                          {"max.compaction.lag.ms", "3m"}});
    }

    void step() {
        const auto id = static_cast<int64_t>(below(std::size(writers_)));
        const uint64_t choice = below(100);
        if (choice < 50) return write(id);
        if (choice < 55) return repeat(id);
        if (choice < 70) return end(id);
        if (choice < 85) return void(bench_.pass(static_cast<int64_t>(below(90'000))));
        if (choice < 86 && deletes_)
            return void(bench_.ask(Trim{
                {{bench_.own, static_cast<int64_t>(below(static_cast<uint64_t>(end_) + 1))}}}));
        check();
    }

    // With time, only the last value of each key stays, and then what retention leaves.
    void settle() {
        for (int64_t id = 0; id < std::ssize(writers_); ++id)
            end(id);
        bench_.pass(15 * 60'000);
        check();
        int64_t offset = bench_.look().start;
        std::set<Bytes> keys;
        for (const Record& record : bench_.consume_from(offset))
            EXPECT_TRUE(!compacts_ || (keys.insert(*record.key).second &&
                                       (record.value || record.offset >= last_base_)));
        EXPECT_EQ(offset, end_);
        bench_.pass(int64_t{3} * 86'400'000);
        EXPECT_EQ(bench_.pass(86'400'000), 0u);
        std::string tables = bench_.tables();
        std::erase(tables, 'b');
        if (deletes_) EXPECT_EQ(tables, "nh");
    }

private:
    // The first has no producer ID, the second has no transactions.
    struct Writer {
        int16_t epoch = 0;
        int32_t sequence = 0;
        uint64_t number = 0;
        bool is_open = false;
        std::vector<Record> pending{};
        std::optional<std::pair<records::Valid, int64_t>> last{};
    };

    uint64_t below(uint64_t end) { return random_.next() % end; }

    void write(int64_t id) {
        Writer& writer = writers_[id];
        const records::Producer producer{id ? id : -1, writer.epoch};
        if (id > 1 && !std::exchange(writer.is_open, true))
            bench_.ask(Open{{bench_.own}, producer, ++writer.number});
        std::vector<Record> all(1 + below(4));
        for (Record& record : all) {
            record = keyed(std::to_string(below(12)), std::to_string(below(1000)),
                           end_ + static_cast<int64_t>(below(30)));
            if (below(5) == 0) record.value.reset();
            record.offset = end_++;
        }
        const auto codec = static_cast<records::Codec>(below(4) ? 0 : below(5));
        writer.last = {records::build(all, {codec, producer, writer.sequence, id > 1}),
                       last_base_ = all[0].offset};
        writer.sequence += static_cast<int32_t>(all.size());
        EXPECT_EQ(bench_.ask(Append{{{bench_.own, writer.last->first}}}).offset, last_base_);
        for (const Record& record : all)
            id > 1 ? writer.pending.push_back(record) : void(committed_[record.offset] = record);
    }

    void repeat(int64_t id) {
        if (const auto& last = writers_[id].last; id > 0 && last)
            EXPECT_EQ(bench_.ask(Append{{{bench_.own, last->first}}}).offset, last->second);
    }

    void end(int64_t id) {
        Writer& writer = writers_[id];
        if (!std::exchange(writer.is_open, false)) return;
        const bool commits = below(2);
        if (!commits && below(2))
            writer = {static_cast<int16_t>(writer.epoch + 1), 0, writer.number, false,
                      writer.pending};
        for (uint64_t times = 1 + below(2); times > 0; --times)
            bench_.ask(End{{bench_.own}, {id, writer.epoch}, writer.number, commits});
        for (const Record& record : std::exchange(writer.pending, {}))
            if (commits) committed_[record.offset] = record;
        last_base_ = end_++;
    }

    void check() {
        const Position position = bench_.look();
        int64_t stable = end_;
        for (const Writer& writer : writers_)
            if (!writer.pending.empty()) stable = std::min(stable, writer.pending[0].offset);
        ASSERT_EQ(position.end, end_);
        ASSERT_EQ(position.stable, stable = std::max(stable, position.start));
        if (!deletes_) ASSERT_EQ(position.start, 0);
        int64_t offset = position.start;
        std::map<int64_t, Record> got;
        std::map<Bytes, std::optional<Bytes>> values, expected;
        for (const Record& record : bench_.consume_from(offset, below(600), 1 + below(9))) {
            ASSERT_TRUE(got.empty() || got.rbegin()->first < record.offset);
            ASSERT_TRUE(committed_.contains(record.offset) && committed_[record.offset] == record);
            ASSERT_LT(record.offset, stable);
            got[record.offset] = record;
            values[*record.key] = record.value;
        }
        ASSERT_EQ(offset, stable) << "a consumer reaches the stable offset";
        for (auto at = committed_.lower_bound(position.start); at != committed_.lower_bound(stable);
             ++at) {
            ASSERT_TRUE(compacts_ || got.contains(at->first));
            expected[*at->second.key] = at->second.value;
        }
        for (const auto& [key, value] : expected)
            ASSERT_TRUE(values[key] == value) << key.view();
        check_stored(position);
    }

    // The size and the search by time follow what is stored, with aborted and open records.
    void check_stored(const Position& position) {
        const auto time = static_cast<int64_t>(below(static_cast<uint64_t>(end_) + 40));
        const Bytes all = bench_.fetch(position.start, false).batches;
        int64_t first = -1;
        Record highest{.offset = -1, .timestamp = -1};
        for (const Bytes& batch : records::split(all)) {
            if (records::read_head(batch.view())->is_control) continue;
            for (const auto stored = records::read_records(batch);
                 const Record& record : stored.value()) {
                if (record.offset < position.start) continue;
                if (first < 0 && record.timestamp >= time) first = record.offset;
                if (record.timestamp > highest.timestamp) highest = record;
            }
        }
        ASSERT_EQ(bench_.look(time).offset, first);
        ASSERT_EQ(bench_.look(kHighestTime).offset, highest.offset);
        if (!deletes_) ASSERT_EQ(position.bytes, all.size());
    }

    Bench bench_;
    Prng random_;
    const bool compacts_, deletes_;
    Writer writers_[5];
    std::map<int64_t, Record> committed_;
    int64_t end_ = 0, last_base_ = 0;
};

TEST(TopicModel, AConsumerReadsWhatWasCommitted) {
    for (uint64_t seed = 1; seed <= 30 && !HasFailure(); ++seed) {
        SCOPED_TRACE(seed);
        Trial trial(seed, seed % 3 != 0, seed % 3 != 1);
        for (int step = 0; step < 500 && !HasFailure(); ++step)
            trial.step();
        trial.settle();
    }
}

}  // namespace
}  // namespace asterias::topic::model
