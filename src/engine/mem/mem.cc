#include "engine/mem/mem.h"

#include <algorithm>
#include <functional>
#include <iterator>
#include <ranges>
#include <string>

#include "base/check.h"
#include "base/mutant.h"
#include "engine/mem/store_internal.h"
#include "port/sync.h"

namespace asterias::engine {
namespace {

using port::EngineBatch;
using port::EngineSeq;
using port::KeyValue;
using port::ScanLimit;

Error corrupt() { return {Errc::Corrupt, "engine block"}; }

// Finds damage: known already, or drawn now for a key whose value was flushed.
bool hits_damage(MemStore& store, Prng& prng, std::string_view key) {
    if (store.damaged(key)) {
        ++store.counts.damaged_reads;
        return true;
    }
    if (store.faults.read_corrupt <= 0 || !prng.chance(store.faults.read_corrupt)) return false;
    auto it = store.map().find(key);
    if (it == store.map().end() || !store.flushed(it->second)) return false;
    store.set_damaged(key);
    ++store.counts.damaged_reads;
    return true;
}

Result<std::optional<Bytes>> read(MemStore& store, Prng& prng, std::string_view key) {
    auto it = store.map().find(key);
    if (it != store.map().end() && is_named(store, key, it->second.bytes))
        return TRY(read_named(store, prng, it->first, it->second.bytes));
    if (hits_damage(store, prng, key)) return std::unexpected(corrupt());
    if (it == store.map().end()) return std::nullopt;
    return it->second.bytes;
}

Bytes head_of(const Bytes& value, size_t bytes) {
    return value.size() <= bytes ? value : Bytes::copy(value.view().substr(0, bytes));
}

uint64_t put_bytes(const EngineBatch& batch) {
    uint64_t bytes = 0;
    for (const auto& op : batch.ops())
        if (op.kind == EngineBatch::Kind::Put) bytes += op.key.size() + op.value.size();
    return bytes;
}

auto part_of(const auto& map, std::string_view from, std::string_view to) {
    return std::ranges::subrange(map.lower_bound(from),
                                 to.empty() ? map.end() : map.lower_bound(to));
}
auto descending(const auto& part) {
    return std::ranges::subrange(std::reverse_iterator(part.end()),
                                 std::reverse_iterator(part.begin()));
}

class MemSnapshot final : public port::EngineSnapshot {
public:
    MemSnapshot(std::shared_ptr<MemStore> store, Prng prng, bool reads_values = true)
        : store_(std::move(store)), prng_(prng), reads_values_(reads_values) {
        store_->open_view(&overlay_);
    }
    ~MemSnapshot() override { store_->close_view(&overlay_); }

    Result<std::optional<Bytes>> get(std::string_view key) override {
        auto it = overlay_.find(key);
        if (it == overlay_.end()) return read(*store_, prng_, key);
        if (!it->second || !is_named(*store_, key, *it->second)) return it->second;
        return TRY(read_named(*store_, prng_, it->first, *it->second));
    }

    Result<std::vector<KeyValue>> scan(std::string_view from, std::string_view to,
                                       ScanLimit limit) override {
        if (!to.empty() && from >= to) return std::vector<KeyValue>();
        return merge(part_of(store_->map(), from, to), part_of(overlay_, from, to), std::less(),
                     limit);
    }
    Result<std::vector<KeyValue>> scan_down(std::string_view from, std::string_view to,
                                            ScanLimit limit) override {
        CHECK(!to.empty(), "a scan that descends begins at a key");
        if (from >= to) return std::vector<KeyValue>();
        return merge(descending(part_of(store_->map(), from, to)),
                     descending(part_of(overlay_, from, to)), std::greater(), limit);
    }

private:
    // Where both hold a key, the overlay's value is the view's.
    template <typename Live, typename Old, typename Before>
    Result<std::vector<KeyValue>> merge(Live live, Old old, Before before, ScanLimit limit) {
        std::vector<KeyValue> found;
        size_t bytes = 0;
        const auto add = [&](const Bytes& key, Bytes value) -> Result<void> {
            if (reads_values_ && limit.value_bytes > 0 && is_named(*store_, key.view(), value))
                value = TRY(read_named(*store_, prng_, key, value));
            found.push_back({key, head_of(value, limit.value_bytes)});
            bytes += key.size() + found.back().value.size();
            return {};
        };
        while (!limit.reached(found.size(), bytes) && !(live.empty() && old.empty())) {
            if (old.empty() || (!live.empty() && before(live.front().first, old.front().first))) {
                const auto& [key, value] = live.front();
                if (!is_named(*store_, key.view(), value.bytes) &&
                    hits_damage(*store_, prng_, key.view()))
                    return std::unexpected(corrupt());
                TRY(add(key, value.bytes));
                live.advance(1);
            } else {
                const auto& [key, value] = old.front();
                if (!live.empty() && live.front().first == key) live.advance(1);
                if (value) TRY(add(key, *value));
                old.advance(1);
            }
        }
        return found;
    }

    std::shared_ptr<MemStore> store_;
    Prng prng_;
    const bool reads_values_;
    MemStore::Overlay overlay_;
};

// It is not done for so many questions.
class SlowWrite final : public port::PendingWrite {
public:
    SlowWrite(std::unique_ptr<port::PendingWrite> write, uint64_t questions)
        : write_(std::move(write)), left_(questions) {}
    bool is_done() override { return left_ == 0 || --left_ == 0; }
    Result<port::EngineSeq> finish(port::EngineBatch& refused) override {
        return write_->finish(refused);
    }

private:
    const std::unique_ptr<port::PendingWrite> write_;
    uint64_t left_;
};

class MemEngine final : public port::Engine {
public:
    class Staging;

    MemEngine(std::shared_ptr<MemStore> store, const MemOptions& options)
        : store_(std::move(store)),
          options_(options),
          prng_(options.prng),
          base_(store_->written()) {
        store_->owner = this;
        store_->stream_of = options.stream_of;
        store_->unreadable = {};
        if (options.stream_of) values_ = make_values(*this, store_, Prng(prng_).split());
    }
    ~MemEngine() override {
        if (store_->owner == this) store_->owner = nullptr;
    }

    Result<EngineSeq> write(const EngineBatch& batch) override;
    EngineSeq durable() const override {
        advance_flush();
        if (MUTANT(engine_durable_too_early)) return seq(store_->written());
        return seq(store_->durable());
    }
    EngineSeq written() const override { return seq(store_->written()); }
    bool lacks_space() const override { return lacks_space_; }
    port::ValueStore* values() override { return values_.get(); }
    void request_flush() override {
        check_open();
        begin_flush();
    }
    TryGet try_get(std::string_view key) override;
    std::unique_ptr<port::PendingWrite> begin_write(port::EngineBatch batch) override {
        auto pending = Engine::begin_write(std::move(batch));
        if (store_->faults.would_block == 0 || !prng_.chance(store_->faults.would_block))
            return pending;
        return std::make_unique<SlowWrite>(std::move(pending), prng_.below(8));
    }
    TryScan try_scan(std::string_view from, std::string_view to, ScanLimit limit,
                     port::Direction direction) override;
    port::Task<Result<std::optional<Bytes>>> get(port::Shard& shard, Bytes key) override {
        check_open();
        const Duration delay = draw_read_delay();
        return read_later(store_, prng_.split(), shard, std::move(key), delay);
    }
    port::Task<Result<Heads>> heads(port::Shard& shard, std::vector<Bytes> keys,
                                    size_t bytes) override {
        check_open();
        const Duration delay = draw_read_delay();
        return heads_later(store_, prng_.split(), shard, std::move(keys), bytes, delay);
    }
    port::Task<> warm(port::Shard& shard, std::vector<Bytes> keys) override {
        check_open();
        const Duration delay = draw_read_delay();
        return warm_later(store_, shard, std::move(keys), delay);
    }
    port::Task<Result<std::vector<KeyValue>>> scan(port::Shard& shard, Bytes from, Bytes to,
                                                   ScanLimit limit) override {
        check_open();
        const Duration delay = draw_read_delay();
        return scan_later(store_, prng_.split(), shard, std::move(from), std::move(to), limit,
                          delay);
    }
    std::unique_ptr<port::EngineSnapshot> snapshot() override {
        check_open();
        return std::make_unique<MemSnapshot>(store_, prng_.split());
    }
    port::Task<Result<std::vector<KeyValue>>> scan_view(port::Shard& shard,
                                                        std::shared_ptr<port::EngineSnapshot> view,
                                                        Bytes from, Bytes to,
                                                        ScanLimit limit) override {
        check_open();
        const Duration delay = draw_read_delay();
        return scan_view_later(std::move(view), shard, std::move(from), std::move(to), limit,
                               delay);
    }
    port::Task<> visit(port::Shard& shard, std::shared_ptr<port::EngineSnapshot> view,
                       Work work) override {
        check_open();
        const Duration delay = draw_read_delay();
        return visit_later(std::move(view), shard, std::move(work), delay);
    }
    Result<std::unique_ptr<port::Staging>> stage(std::vector<port::Span> spans) override;

private:
    Duration draw_read_delay() {
        const auto range =
            static_cast<uint64_t>((options_.read_delay_max - options_.read_delay_min).count());
        return options_.read_delay_min + Duration(static_cast<int64_t>(prng_.below(range + 1)));
    }
    // `shard` outlives its tasks; the store is shared, so the engine may die meanwhile.
    static port::Task<Result<std::optional<Bytes>>> read_later(std::shared_ptr<MemStore> store,
                                                               Prng prng, port::Shard& shard,
                                                               Bytes key, Duration delay) {
        co_await port::sleep(shard, delay);
        co_return read(*store, prng, key.view());
    }
    static port::Task<Result<Heads>> heads_later(std::shared_ptr<MemStore> store, Prng prng,
                                                 port::Shard& shard, std::vector<Bytes> keys,
                                                 size_t bytes, Duration delay) {
        co_await port::sleep(shard, delay);
        Heads found;
        for (const Bytes& key : keys) {
            auto value = read(*store, prng, key.view());
            if (!value) co_return std::unexpected(std::move(value.error()));
            if (*value) *value = head_of(**value, bytes);
            found.push_back(std::move(*value));
        }
        co_return found;
    }
    static port::Task<> warm_later(std::shared_ptr<MemStore> store, port::Shard& shard,
                                   std::vector<Bytes> keys, Duration delay) {
        co_await port::sleep(shard, delay);
        for (const Bytes& key : keys)
            store->warm(key);
    }
    static port::Task<Result<std::vector<KeyValue>>> scan_later(std::shared_ptr<MemStore> store,
                                                                Prng prng, port::Shard& shard,
                                                                Bytes from, Bytes to,
                                                                ScanLimit limit, Duration delay) {
        co_await port::sleep(shard, delay);
        co_return MemSnapshot(std::move(store), prng).scan(from.view(), to.view(), limit);
    }

    static port::Task<Result<std::vector<KeyValue>>> scan_view_later(
        std::shared_ptr<port::EngineSnapshot> view, port::Shard& shard, Bytes from, Bytes to,
        ScanLimit limit, Duration delay) {
        co_await port::sleep(shard, delay);
        co_return view->scan(from.view(), to.view(), limit);
    }
    static port::Task<> visit_later(std::shared_ptr<port::EngineSnapshot> view, port::Shard& shard,
                                    Work work, Duration delay) {
        co_await port::sleep(shard, delay);
        work(*view);
        work = nullptr;
    }

    EngineSeq seq(Position position) const { return EngineSeq(position - base_); }
    void check_open() const {
        CHECK(store_->owner == this, "an engine is not used after its node crashed");
    }
    void begin_flush() {
        if (store_->flushing_to <= store_->durable())
            store_->flushing_to = store_->written();
        else
            flush_again_ = true;
    }
    void advance_flush() const;
    bool fits(uint64_t growth) const {
        if (growth == 0) return true;
        uint64_t used = store_->bytes();
        for (const auto& [id, staged] : store_->staged)
            used += staged.bytes;
        return used + growth <= store_->faults.capacity_bytes;
    }
    // Why nothing may grow by so much now; nothing if it may.
    std::optional<Error> refusal(uint64_t growth);
    Result<void> install(const MemStore::Staged& staged, const EngineBatch& meta);

    std::shared_ptr<MemStore> store_;
    const MemOptions options_;
    mutable Prng prng_;
    const Position base_;
    std::unique_ptr<port::ValueStore> values_;
    uint32_t stalled_writes_left_ = 0;
    bool lacks_space_ = false;  // the last write that was not stalled did not fit
    // Polling durable() lets time pass for the flush in flight.
    mutable bool flush_again_ = false;
    mutable bool failed_ = false;
};

void MemEngine::advance_flush() const {
    check_open();
    if (failed_ || store_->flushing_to <= store_->durable()) return;
    if (!prng_.chance(options_.flush_ends)) return;
    if (prng_.chance(store_->faults.flush_fails)) {
        failed_ = true;
        ++store_->counts.flush_failures;
        return;
    }
    store_->flush(store_->flushing_to);
    if (std::exchange(flush_again_, false)) store_->flushing_to = store_->written();
}

std::optional<Error> MemEngine::refusal(uint64_t growth) {
    if (failed_) return Error{Errc::Io, "engine: background error"};
    if (stalled_writes_left_ == 0 && store_->faults.stall_begins > 0 &&
        prng_.chance(store_->faults.stall_begins))
        stalled_writes_left_ =
            static_cast<uint32_t>(prng_.between(1, store_->faults.stall_writes_max));
    if (stalled_writes_left_ > 0) {
        --stalled_writes_left_;
        ++store_->counts.stalls;
        return Error{Errc::NoSpace, "engine: stalled"};
    }
    lacks_space_ = !fits(growth);
    if (lacks_space_) {
        ++store_->counts.full;
        return Error{Errc::NoSpace, "engine: disk full"};
    }
    return std::nullopt;
}

Result<EngineSeq> MemEngine::write(const EngineBatch& batch) {
    advance_flush();
    if (batch.empty() && !failed_) return written();
    if (auto no = refusal(put_bytes(batch))) return std::unexpected(std::move(*no));
    store_->apply(batch);
    if (prng_.chance(options_.flush_begins)) begin_flush();
    return written();
}

port::Engine::TryGet MemEngine::try_get(std::string_view key) {
    check_open();
    if (const auto value = read(*store_, prng_, key); !value)
        return value.error().code == Errc::Corrupt ? TryGet(corrupt()) : port::WouldBlock{};
    auto it = store_->map().find(key);
    const bool in_memtable = it != store_->map().end() && !store_->flushed(it->second);
    // What was warmed may have left the memory again.
    const bool in_memory = in_memtable || (store_->cool(key) && !prng_.chance(0.1));
    if (!in_memory && store_->faults.would_block > 0 && prng_.chance(store_->faults.would_block)) {
        ++store_->counts.would_block;
        return port::WouldBlock{};
    }
    if (it == store_->map().end()) return port::Absent{};
    return it->second.bytes;
}

// RocksDB looks into its files whatever the memtables hold, so any range may have to wait.
port::Engine::TryScan MemEngine::try_scan(std::string_view from, std::string_view to,
                                          ScanLimit limit, port::Direction direction) {
    check_open();
    CHECK(!to.empty(), "a short range has an upper bound");
    if (store_->faults.would_block > 0 && prng_.chance(store_->faults.would_block)) {
        ++store_->counts.would_block;
        return port::WouldBlock{};
    }
    MemSnapshot now(store_, prng_.split());
    auto found = direction == port::Direction::Up ? now.scan(from, to, limit)
                                                  : now.scan_down(from, to, limit);
    if (!found && found.error().code == Errc::Unavailable) return port::WouldBlock{};
    if (!found) return std::move(found.error());
    return std::move(*found);
}

Result<void> MemEngine::install(const MemStore::Staged& staged, const EngineBatch& meta) {
    if (auto no = refusal(put_bytes(meta))) return std::unexpected(std::move(*no));
    if (store_->faults.install_fails > 0 && prng_.chance(store_->faults.install_fails)) {
        failed_ = true;
        ++store_->counts.install_failures;
        if (prng_.chance(0.5)) return fail(Errc::Io, "engine: install");
    }
    // All that was written before goes to disk first: install is durable, and there are no holes.
    store_->flush(store_->written());
    store_->replace(staged.spans, staged.content);
    if (MUTANT(engine_install_not_atomic)) store_->flush(store_->written());
    store_->apply(meta);
    if (!MUTANT(engine_install_not_atomic)) store_->flush(store_->written());
    store_->flushing_to = store_->durable();
    flush_again_ = false;
    if (failed_) return fail(Errc::Io, "engine: install");
    return {};
}

// Keeps nothing itself: a crash takes it from the store.
class MemEngine::Staging final : public port::Staging {
public:
    Staging(MemEngine& engine, std::vector<port::Span> spans)
        : engine_(engine),
          store_(engine.store_),
          rules_(std::move(spans)),
          id_(++store_->last_staging) {
        store_->staged[id_].spans = rules_.spans();
    }
    ~Staging() override { store_->staged.erase(id_); }

    port::Task<Result<void>> add(port::Shard& shard, std::vector<KeyValue> content) override {
        engine_.check_open();
        rules_.check_content(content);
        co_await port::sleep(shard, engine_.draw_read_delay());
        co_return take(content);
    }
    port::Task<Result<void>> install(port::Shard& shard, EngineBatch meta) override {
        engine_.check_open();
        rules_.check_meta(meta);
        CHECK(!installed_, "what is staged is installed once");
        co_await port::sleep(shard, engine_.draw_read_delay());
        engine_.check_open();
        auto done = engine_.install(store_->staged.at(id_), meta);
        if (done) {
            installed_ = true;
            store_->staged.erase(id_);
        }
        co_return done;
    }
    uint64_t bytes() const override { return bytes_; }

private:
    Result<void> take(const std::vector<KeyValue>& content) {
        engine_.check_open();
        uint64_t growth = 0;
        for (const auto& pair : content)
            growth += pair.key.size() + pair.value.size();
        if (auto no = engine_.refusal(growth)) return std::unexpected(std::move(*no));
        MemStore::Staged& staged = store_->staged.at(id_);
        for (const auto& [key, value] : content)
            staged.content.push_back({Bytes::copy(key.view()), Bytes::copy(value.view())});
        staged.bytes += growth;
        bytes_ += growth;
        rules_.took(content);
        return {};
    }

    MemEngine& engine_;
    const std::shared_ptr<MemStore> store_;
    port::StagingRules rules_;
    const uint64_t id_;
    uint64_t bytes_ = 0;
    bool installed_ = false;
};

Result<std::unique_ptr<port::Staging>> MemEngine::stage(std::vector<port::Span> spans) {
    check_open();
    return std::make_unique<Staging>(*this, std::move(spans));
}

}  // namespace

std::unique_ptr<port::EngineSnapshot> stored_rows(std::shared_ptr<MemStore> store, Prng prng) {
    return std::make_unique<MemSnapshot>(std::move(store), prng, false);
}

MemImage::MemImage() : store_(std::make_shared<MemStore>()) {}
MemImage::~MemImage() = default;
MemImage::MemImage(MemImage&&) noexcept = default;
MemImage& MemImage::operator=(MemImage&&) noexcept = default;

void MemImage::crash(Prng& prng) {
    MemStore& store = *store_;
    store.owner = nullptr;
    if (MUTANT(engine_hole_after_crash)) store.rewind_with_hole(prng);
    const double draw = prng.unit();
    Position to = store.durable();
    if (draw >= 0.6 && draw < 0.8) to = std::max(to, store.flushing_to);
    if (draw >= 0.8 && draw < 0.9) to = prng.between(store.durable(), store.written());
    if (draw >= 0.9) to = store.written();
    store.rewind(to);
    store.staged.clear();
}

void MemImage::set_faults(const MemFaults& faults) { store_->faults = faults; }
const MemFaults& MemImage::faults() const { return store_->faults; }
const MemCounts& MemImage::counts() const { return store_->counts; }
uint64_t MemImage::bytes() const { return store_->bytes(); }
uint64_t MemImage::keys() const { return store_->map().size(); }

bool MemImage::damage(std::string_view key) {
    auto it = store_->map().find(key);
    if (it == store_->map().end() || !store_->flushed(it->second)) return false;
    store_->set_damaged(key);
    return true;
}

Result<std::unique_ptr<port::Engine>> open_mem(MemImage& image, const MemOptions& options) {
    MemStore& store = *image.store_;
    if (store.owner) return fail(Errc::Conflict, "engine: image is open already");
    CHECK(options.read_delay_max >= options.read_delay_min, "a delay is drawn from a range");
    store.flush(store.written());  // a clean close, unless crash() rewound it
    store.staged.clear();
    store.flushing_to = store.durable();
    return std::make_unique<MemEngine>(image.store_, options);
}

}  // namespace asterias::engine
