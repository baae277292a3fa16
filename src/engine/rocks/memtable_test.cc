// The memtable against a map, through RocksDB.
#include <map>
#include <thread>

#include "engine/rocks/rocks_test_bench.h"

namespace asterias::engine::memtable_test {
namespace {

using Rows = std::map<std::string, std::string>;

class Memtable : public testing::Test {
protected:
    // Many keys begin with others, and the length of some takes two or three bytes.
    static std::string draw_key(Prng& prng) {
        std::string key(prng.chance(0.1) ? 117 : prng.chance(0.001) ? 17'000 : 0, 'k');
        for (uint64_t n = prng.below(7); n > 0; --n)
            key += "\x00\x01k\xFF"[prng.below(4)];
        return key;
    }

    void write(std::vector<std::string> keys, Rows& rows, Prng& prng) {
        if (prng.chance(0.8)) std::ranges::sort(keys);
        rocksdb::WriteBatch batch;
        for (const std::string& key : keys) {
            if (prng.chance(0.8)) {
                ASSERT_TRUE(batch.Put(key, rows[key] = std::to_string(prng.next())).ok());
            } else {
                rows.erase(key);
                ASSERT_TRUE(batch.Delete(key).ok());
            }
        }
        rocksdb::WriteOptions options;
        options.disableWAL = true;
        ASSERT_TRUE(db_->Write(options, &batch).ok());
    }

    void check_key(const Rows& rows, const std::string& key, const rocksdb::ReadOptions& at = {}) {
        std::string value;
        ASSERT_EQ(db_->Get(at, key, &value).ok(), rows.contains(key));
        if (rows.contains(key)) ASSERT_EQ(value, rows.at(key));
    }

    void check_all(const Rows& rows, Prng& prng, const rocksdb::ReadOptions& at = {}) {
        const std::unique_ptr<rocksdb::Iterator> it(db_->NewIterator(at));
        const auto shows = [&it](const Rows::value_type& row) {
            return it->Valid() && it->key() == row.first && it->value() == row.second;
        };
        it->SeekToFirst();
        for (auto row = rows.begin(); row != rows.end(); ++row, it->Next())
            ASSERT_TRUE(shows(*row));
        ASSERT_FALSE(it->Valid());
        it->SeekToLast();
        for (auto row = rows.rbegin(); row != rows.rend(); ++row, it->Prev())
            ASSERT_TRUE(shows(*row));
        ASSERT_FALSE(it->Valid());
        for (int i = 0; i < 100; ++i) {
            const std::string key = draw_key(prng);
            check_key(rows, key, at);
            const auto first = rows.lower_bound(key), behind = rows.upper_bound(key);
            it->Seek(key);
            ASSERT_TRUE(first == rows.end() ? !it->Valid() : shows(*first));
            it->SeekForPrev(key);
            ASSERT_TRUE(behind == rows.begin() ? !it->Valid() : shows(*std::prev(behind)));
        }
    }

    const std::shared_ptr<rocksdb::Env> env_ = make_fault_env(std::make_shared<FaultFs>(Prng(1)));
    const std::unique_ptr<rocksdb::DB> db_ = open_plain(*env_);
};

TEST_F(Memtable, shows_the_present_and_a_snapshot_like_a_map) {
    Rows rows;
    for (uint64_t seed = 0; seed < 20 && !HasFailure(); ++seed) {
        Prng prng(seed);
        const Rows then = rows;
        rocksdb::ReadOptions earlier;
        earlier.snapshot = db_->GetSnapshot();
        for (int batch = 0; batch < 30; ++batch) {
            std::vector<std::string> keys(prng.below(prng.chance(0.2) ? 500 : 5));
            std::ranges::generate(keys, [&prng] { return draw_key(prng); });
            // The batch of another thread outdates the finger, from which this one then goes on.
            const std::string last = draw_key(prng);
            write({last}, rows, prng);
            if (prng.chance(0.3)) {
                keys.push_back(last + 'a');
                std::thread([&] { write(keys, rows, prng); }).join();
                write({last + 'b'}, rows, prng);
            } else {
                write(keys, rows, prng);
            }
        }
        check_all(rows, prng);
        check_all(then, prng, earlier);
        db_->ReleaseSnapshot(earlier.snapshot);
        if (prng.chance(0.2)) ASSERT_TRUE(db_->Flush({}).ok());
    }
}

TEST_F(Memtable, keeps_the_rows_of_threads_that_insert_at_the_same_places) {
    std::vector<Rows> written(6);
    std::vector<std::jthread> threads(written.size());
    for (size_t t = 0; t < threads.size(); ++t)
        threads[t] = std::jthread([this, t, &rows = written[t]] {
            Prng prng(t);
            for (uint64_t first = 100'000; first < 112'000; first += 400) {
                std::vector<std::string> keys(400);
                for (std::string& key : keys)
                    key = std::to_string((first + prng.below(400)) * 10 + t);
                write(keys, rows, prng);
                for (size_t i = 0; i < 20; ++i)
                    check_key(rows, keys[i]);
            }
        });
    threads.clear();
    Rows all;
    for (Rows& rows : written)
        all.merge(rows);
    Prng prng(1);
    check_all(all, prng);
    EXPECT_TRUE(db_->Flush({}).ok());  // which checks the order and the number of the rows
}

}  // namespace
}  // namespace asterias::engine::memtable_test
