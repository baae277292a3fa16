// engine/rocks/packs/collector_internal.h: the thread that frees the space of deleted values.
// 1. Deletions only tell it which packs to check. A check looks up every key that the pack lists.
// 2. What a check finds dead is freed once that state is durable, and no snapshot is older.
// 3. A pack without live values is deleted. Long dead ranges of other packs become holes.
// 4. If the garbage that remains is more than an eighth of the live bytes, the values of the
//    sparsest packs are moved. Only these values are written a third time.
// 5. When it has nothing else to do, it checks the packs that the engine found at its start, and
//    moves large values that earlier versions stored in tables.
#pragma once

#include <chrono>
#include <thread>

#include "engine/rocks/packs/store_internal.h"

namespace asterias::engine::packs {

class Collector {
public:
    // `store` outlives the collector.
    explicit Collector(Store& store) : store_(store), thread_([this] { run(); }) {}
    ~Collector();
    Collector(const Collector&) = delete;
    Collector& operator=(const Collector&) = delete;

private:
    // Space that can be freed once the state `seq` is durable and the oldest that is read.
    struct Freeing {
        port::EngineSeq seq;
        uint64_t pack = 0;
        bool is_whole = false;
        std::vector<Extent> holes{};
        uint64_t round = 0;
    };
    using Live = std::vector<port::KeyValue>;  // keys with their pointers

    void run();
    // These return true if work remains.
    bool do_round();
    bool check_due();
    bool rewrite_sparse();
    bool migrate();
    bool free_settled();

    void trace_deletions();
    Result<Live> check(uint64_t pack);
    void plan(uint64_t pack, uint64_t settled, const std::vector<Extent>& live);
    Result<void> move(const Live& values);
    bool is_short_of_space() const;
    // Whether so much garbage is checked or flushed at once, without gathering more.
    bool is_urgent(uint64_t garbage_bytes) const;
    void report(const Error& error);

    Store& store_;
    std::atomic<bool> is_stopping_{false};
    uint64_t round_ = 0, flush_round_ = 0;
    uint64_t unflushed_garbage_bytes_ = 0;  // that checks have found since flush_round_
    std::deque<Freeing> freeings_;
    std::set<uint64_t> unreadable_;  // packs
    bool is_migrated_ = false;
    std::optional<port::Span> uncompacted_;  // keys whose old values the migration has replaced
    uint64_t uncompacted_bytes_ = 0;
    std::thread thread_;
};

}  // namespace asterias::engine::packs
