// Sequences with enough data for several levels of tables. In each round a range is deleted, often
// under a snapshot that is held until compactions have moved the deletion down.
#include <algorithm>
#include <numeric>
#include <optional>
#include <utility>

#include "engine/conformance/batches.h"
#include "engine/conformance/conformance.h"
#include "engine/conformance/model.h"

namespace asterias::engine {
namespace {

using port::EngineBatch;

// With the write buffers of 64 KiB that tests use, these rows fill about twenty tables.
constexpr uint64_t kRows = 1200;
constexpr size_t kValueBytes = 2000;
constexpr size_t kRowsInBatch = 16;
constexpr int kRounds = 3;
// How often to look again while the engine works in the background, before that is a failure.
constexpr int kBulkPatience = 200'000;

Bytes key_of(char space, uint64_t row) { return Bytes::copy(space + std::to_string(10'000 + row)); }

class BulkSequence {
public:
    BulkSequence(Subject& subject, uint64_t seed, Outcome& outcome)
        : subject_(subject), prng_(seed), outcome_(outcome) {}

    // The first breach of the contract, or empty.
    std::string run() {
        subject_.fresh(prng_.split());
        open();
        for (int i = 0; ok() && i < kRounds; ++i)
            round();
        engine_.reset();
        return failure_;
    }

private:
    struct View {
        std::unique_ptr<port::EngineSnapshot> snapshot;
        State state;
    };

    bool ok() const { return failure_.empty(); }
    void wrong(std::string text) {
        if (ok()) failure_ = std::move(text);
    }
    void open() {
        auto opened = subject_.open();
        if (!opened) return wrong("open: " + opened.error().describe());
        engine_ = std::move(*opened);
    }

    void round() {
        fill('k', kRows);
        std::optional<View> view;
        if (prng_.chance(0.8)) view = View{engine_->snapshot(), state_};
        delete_range();
        // Other keys push the deletion down. A few keys come back into the range.
        fill(prng_.chance(0.5) ? 'a' : 'o', prng_.between(0, kRows / 3));
        if (prng_.chance(0.3)) fill('k', prng_.between(1, 5));
        wait_durable();
        if (view) {
            check(*view->snapshot, view->state, "a snapshot that is older than the deletion");
            ++outcome_.seen[static_cast<size_t>(Seen::SnapshotOutlivedChanges)];
        }
        view.reset();
        for (int i = 0; i < 3; ++i) {
            EngineBatch batch;
            batch.del(key_of('o', prng_.below(kRows)));
            write(std::move(batch));
            wait_durable();
            check(*engine_->snapshot(), state_, "after the deletion of a range");
        }
        if (!ok() || prng_.chance(0.5)) return;
        subject_.crash(std::move(engine_), nullptr);
        open();
        if (ok()) check(*engine_->snapshot(), state_, "after a crash with all writes durable");
    }

    // Writes `count` different rows, in ascending or in random order.
    void fill(char space, uint64_t count) {
        std::vector<uint64_t> rows(kRows);
        std::iota(rows.begin(), rows.end(), 0);
        for (size_t i = 0; i < count; ++i)
            std::swap(rows[i], rows[i + prng_.below(kRows - i)]);
        rows.resize(count);
        if (prng_.chance(0.2)) std::ranges::sort(rows);
        EngineBatch batch;
        for (const uint64_t row : rows) {
            batch.put(key_of(space, row), noise());
            if (batch.ops().size() == kRowsInBatch) write(std::exchange(batch, {}));
        }
        write(std::move(batch));
    }

    // A value that no compression makes smaller.
    Bytes noise() {
        std::vector<uint64_t> words(kValueBytes / sizeof(uint64_t));
        std::ranges::generate(words, [this] { return prng_.next(); });
        return Bytes::copy({reinterpret_cast<const char*>(words.data()), kValueBytes});
    }

    void delete_range() {
        const uint64_t from = prng_.chance(0.3) ? 0 : prng_.below(kRows / 3);
        const uint64_t to = prng_.chance(0.3) ? kRows : kRows - prng_.below(kRows / 3);
        EngineBatch batch;
        batch.del_range(key_of('k', from), key_of('k', to));
        // A replica ends each batch with its applied index.
        if (prng_.chance(0.8)) batch.put(key_of('m', 0), noise());
        write(std::move(batch));
    }

    void write(EngineBatch batch) {
        ++outcome_.steps;
        for (int i = 0; ok() && i < kBulkPatience; ++i) {
            const auto seq = write_aside(*engine_, batch);
            if (seq) return apply_step(state_, {std::nullopt, std::move(batch), *seq});
            if (seq.error().code != Errc::NoSpace) return wrong(seq.error().describe());
            subject_.pause();
        }
        wrong("writes are never accepted again");
    }

    void wait_durable() {
        for (int i = 0; ok() && i < kBulkPatience; ++i) {
            engine_->request_flush();
            if (engine_->durable() == engine_->written()) return;
            subject_.pause();
        }
        wrong("request_flush() does not make all writes durable");
    }

    void check(port::EngineSnapshot& snapshot, const State& expected, const std::string& when) {
        const auto pairs = snapshot.scan("", "", {.entries = 4 * kRows, .bytes = SIZE_MAX});
        if (!pairs) return wrong(when + ": " + pairs.error().describe());
        for (const auto& [key, value] : *pairs) {
            const auto row = expected.find(key.view());
            if (row == expected.end()) return wrong(when + ": " + key.str() + " came back");
            if (row->second != value.view()) return wrong(when + ": " + key.str() + " is outdated");
        }
        if (pairs->size() != expected.size())
            wrong(when + ": " + std::to_string(expected.size() - pairs->size()) + " rows are lost");
    }

    Subject& subject_;
    Prng prng_;
    Outcome& outcome_;
    std::unique_ptr<port::Engine> engine_;
    State state_;
    std::string failure_;
};

}  // namespace

Outcome run_bulk_conformance(Subject& subject, uint64_t first_seed, uint64_t sequences) {
    return run_seeds(first_seed, sequences, [&subject](uint64_t seed, Outcome& outcome) {
        return BulkSequence(subject, seed, outcome).run();
    });
}

}  // namespace asterias::engine
