// service/replica/cache/overlay.h: what a leader knows of its group's state without asking the
// engine: records of keys, results of requests, elements of collections, and stored scripts.
//
// 1. Every write that the leader proposes goes through it, so what it has is never out of date.
// 2. A write stays at least until the engine has it. While the engine takes none, that also holds
//    for what other leaders wrote.
// 3. Beyond that it is a cache, of what was written and of what was read. The overlays of a shard
//    share one OverlayMemory, which evicts what was not used for the longest time, roughly.
// 4. It may keep elements of a collection that is gone. No command can name them.
// Threading: one shard.
#pragma once

#include <deque>
#include <memory>

#include "base/metrics.h"
#include "service/replica/cache/pages.h"

namespace asterias::replica {

// Records by their key, in memory.
//
// A hash table with open addressing. A large one consists of many segments, which grow and shrink
// one at a time, so that no operation takes long. Threading: one owner.
class RecordTable {
    struct Segment;

public:
    // The records of one moment, in segments that it shares with its table. The table copies a
    // shared segment before it writes there, and evicts nothing from one.
    // Threading: another thread may read it, but the owner of the table destroys it.
    class Loan {
    public:
        std::optional<Known> find(std::string_view key) const;

    private:
        friend class RecordTable;
        std::vector<Segment> segments_;
    };

    RecordTable();
    RecordTable(RecordTable&&) = default;
    RecordTable& operator=(RecordTable&&) = default;

    Loan lend();
    std::optional<Known> find(std::string_view key);
    // Starts loading the records of the keys with these hashes into the processor's cache.
    void prefetch(std::span<const uint32_t> hashes) const;
    static uint32_t hash_of(std::string_view key);
    // Returns the table's copy of the key, followed by the value. It lasts until the next change.
    const Bytes& put(std::string_view key, std::string_view value, LogIndex index);
    // As in Pages, by slots.
    bool evict(LogIndex written, bool spare, size_t& steps);
    // For a table that is not needed any more: frees some of it. True when nothing is left.
    bool dismantle(size_t& steps);
    size_t bytes() const { return bytes_; }

private:
    struct Slot {
        Bytes text;  // the key and the value; empty if the slot is free
        LogIndex index;
        uint32_t hash = 0;
        uint32_t key_bytes : 31 = 0;
        uint32_t used : 1 = 0;
    };
    struct Segment {
        std::shared_ptr<Slot[]> memory;
        std::span<Slot> slots;  // in that memory; a power of two, or none
        size_t size = 0;
        bool was_lent = false;

        bool is_shared();
        Slot& place_of(std::string_view key, uint32_t hash) const;
        void add(Slot slot);
        void erase(size_t at);
    };

    void resize(Segment& segment, size_t slots);
    void divide();

    std::vector<Segment> segments_;
    size_t bytes_ = 0;
    size_t hand_segment_ = 0, hand_slot_ = 0;
};

// The keys and ranges that entries have written, in their order. The keys of an entry are copied
// into a few buffers, so that they do not keep thousands of small allocations alive.
class WrittenKeys {
public:
    struct Key {
        std::string_view key, until;  // as in kv::Write
    };
    void add(const kv::Write& write, LogIndex index);
    void drop_through(LogIndex index);
    template <typename Visit>
    void visit(Visit visit) const;
    size_t size() const { return size_; }
    // Requires: size() > 0.
    LogIndex last_index() const { return entries_.back().index; }

private:
    struct Lengths {
        uint32_t key, until;
    };
    struct Entry {
        LogIndex index;
        size_t size = 0;
        BytesBuilder keys = BytesBuilder();  // each as its Lengths, followed by the two texts
    };
    std::deque<Entry> entries_;
    size_t size_ = 0;
};

class Overlay;

// It outlives its overlays.
class OverlayMemory {
public:
    // With a limit of 0, nothing is kept that the engine has.
    OverlayMemory(size_t bytes_max, Registry& registry)
        : bytes_max_(bytes_max), figures_(registry) {}

    // Of all shards together, as of their last tick.
    struct Figures {
        explicit Figures(Registry& registry);
        Gauge& bytes;
        Counter& hits;
    };

    size_t bytes() const { return bytes_; }
    // Evicts some if there is too much. Takes a few milliseconds at most.
    void trim();
    // The same, and frees some of what overlays have given up.
    void tick();

private:
    friend class Overlay;
    void free_discarded(size_t& steps);

    const size_t bytes_max_;
    const Figures figures_;
    size_t bytes_ = 0, bytes_shown_ = 0;
    uint64_t hits_ = 0;  // since the last tick
    std::vector<Overlay*> overlays_;
    size_t hand_ = 0;
    // To free millions of records at once would hold up the shard.
    std::vector<RecordTable> discarded_tables_;
    std::vector<Pages> discarded_pages_;
};

class Overlay {
public:
    // A copy for another thread, to be read over a snapshot of the engine of the same moment.
    struct Frozen {
        Pages pages;
        LogIndex written;      // the engine has all entries up to this one
        size_t bytes_max = 0;  // to which reads from the engine may let it grow
        bool has_grown = false, has_overflowed = false;
        uint64_t generation = 0;
        std::map<uint32_t, RecordTable::Loan> records{};  // of keys, by database

        // nullopt: the engine knows.
        std::optional<Known> find(std::string_view key);
    };

    Overlay(OverlayMemory& memory, KeyspaceId keyspace);
    ~Overlay();
    Overlay(const Overlay&) = delete;
    Overlay& operator=(const Overlay&) = delete;

    // nullopt: the engine knows.
    std::optional<Known> find(const Bytes& key);
    // Returns the records of this database, if they are too many for the processor's cache.
    const RecordTable* large_table(uint16_t database) const;
    // A write of the key has not reached the engine yet.
    bool is_unwritten(const Bytes& key);
    size_t unwritten() const { return unwritten_.size() + flushed_.size(); }
    // For reads of ranges, and for what these get from the engine.
    Pages& elements() { return elements_; }
    // Requires: find() knows nothing of the key, and the engine has this value now. Returns a copy.
    Bytes remember(const Bytes& key, std::string_view value);

    // The writes of one command, which is of this entry.
    void put(std::span<const kv::Write> writes, LogIndex index);
    // A collection with this prefix in the space Elements begins to exist.
    void begin_collection(const Bytes& prefix, LogIndex index);
    // Requires: this leader has proposed nothing. The engine takes no writes, so this stands in for
    // it. The batch ends with entry `through`.
    void cover(const port::EngineBatch& batch, LogIndex through);
    // The engine has all entries up to this one.
    void written(LogIndex through);
    void clear();
    // Settles with its OverlayMemory, after reads or writes.
    void trim();

    // All unwritten changes of the collections with these prefixes (kv::element_prefix). If
    // `cached` is set, also much of what else it has of them.
    Frozen freeze(const std::vector<Bytes>& prefixes, bool cached);
    // The same, with all other unwritten changes.
    Frozen freeze_all(const std::vector<Bytes>& prefixes, bool cached);
    // Adds all cached records of keys to a copy of this moment. While the copy has them, writes are
    // slow. So this is for a command that holds up the others anyway.
    void lend_records(Frozen& frozen);
    // Keeps what a frozen copy has read from the engine, if that is still true.
    void adopt(const Frozen& frozen);

private:
    friend class OverlayMemory;
    struct Change {
        LogIndex index;
        Bytes key, until;
    };
    struct Table {
        Bytes prefix;  // of its keys
        RecordTable records{};
    };

    RecordTable& table_of(std::string_view key);
    RecordTable& add_table(std::string_view key);  // unless it exists
    void remove_range(const kv::Write& write, LogIndex index);
    void forget_collection(const Bytes& garbage_key);
    Frozen freeze_cached(const std::vector<Bytes>& prefixes, bool cached) const;
    void copy_elements(WrittenKeys::Key change, Pages& to_pages) const;
    bool evict(size_t& steps);
    void account();

    OverlayMemory& memory_;
    const KeyspaceId keyspace_;
    // By space and database, so that a flush discards whole tables.
    std::map<uint32_t, Table> tables_;
    Pages elements_;
    WrittenKeys unwritten_;
    // What no table has is absent in these ranges. Of those that meet, the newest is last.
    std::vector<Change> flushed_;
    LogIndex written_;
    uint64_t generation_ = 0;  // of clear()
    size_t accounted_ = 0;
    uint32_t hand_ = 0;  // the next table to evict from; the elements follow the last one
};

}  // namespace asterias::replica
