// engine/rocks/packs/store_internal.h: writes values into packs, and remembers where garbage may
// be. What it remembers is only a hint: the Collector looks up each key before it frees anything.
// 1. A pointer and the contents row that lists it are written together, or the row first.
// 2. Below Pack::settled, every append has written its pointers, or never will.
// Threading: any thread. Writes that append block.
#pragma once

#include <atomic>
#include <chrono>
#include <deque>
#include <map>
#include <memory>
#include <mutex>
#include <set>
#include <shared_mutex>
#include <thread>

#include <rocksdb/db.h>
#include <rocksdb/file_system.h>
#include <rocksdb/snapshot.h>

#include "engine/rocks/disk_internal.h"
#include "engine/rocks/engine.h"
#include "engine/rocks/packs/format.h"
#include "engine/rocks/packs/places_internal.h"

namespace asterias::engine::packs {

// While packs leave the home too slowly, rebuilds and drains leave so many reserves available
// there. Writers are slowed down only later, and the journal refuses them at one reserve.
inline constexpr uint64_t kReservesOfCopies = 4, kReservesOfWriters = 3;

std::string random_mark();

// The files of the packs. They are written in the directory of the database, and read at any place.
// 1. sync() makes all completed appends durable, with the names of their files. It runs before
//    each record of the manifest, so no durable pointer leads to bytes that a crash can lose.
// 2. A failed write or sync fails the Disk, unless the write has only found no space.
// 3. A read returns the bytes that were written, or an error. It obeys NoWait.
// Threading: any thread. A Writer has one owner at a time.

// Frees a range of a file, which then reads as zeros. Returns false if that was not possible.
using Punch = std::function<bool(const std::string& path, uint64_t offset, uint64_t bytes)>;
bool punch_hole(const std::string& path, uint64_t offset, uint64_t bytes);

class Files {
public:
    struct Writer {
        uint64_t pack = 0, size = 0;
        std::mutex mutex;  // a sync must not overlook the failure of an append beside it
        std::unique_ptr<rocksdb::FSWritableFile> file;
        ~Writer();
    };
    using WriterPtr = std::shared_ptr<Writer>;

    // `system` outlives this object. At most `readers_max` files stay open for reading.
    Files(rocksdb::FileSystem& system, std::string directory, std::shared_ptr<Disk> disk,
          Punch punch, size_t readers_max, port::DiskGate* gate);

    Disk& disk() const { return *disk_; }
    std::string path_of(uint64_t pack) { return places.find(pack).folder->path_of(pack); }
    // Gives each pack in the directory its place, and returns their sizes by their numbers.
    Result<std::map<uint64_t, uint64_t>> list();

    // True if the file was deleted at home. An open descriptor can still read and write it.
    bool is_unlinked(uint64_t pack);

    Result<WriterPtr> create(uint64_t pack);
    // After an error, the writer takes nothing more.
    Result<void> append(const WriterPtr& writer, std::span<const port::KeyValue> values);
    rocksdb::IOStatus sync();

    // Errors: Corrupt, Io. Under a NoWait, any error may mean that the read would have waited.
    Result<Bytes> read(const Pointer& pointer, ByteRange part);

    bool punch(Extent extent);
    void remove(uint64_t pack);

    Places places;

private:
    Result<Places::ReaderPtr> reader_of(uint64_t pack, Places::Found found);
    Result<Bytes> read_at(const Places::Found& found, Extent extent);

    rocksdb::FileSystem& system_;
    const std::shared_ptr<Disk> disk_;
    const Punch punch_;

    std::mutex mutex_;  // never held during a call of the file system
    std::set<WriterPtr> unsynced_;
    bool has_new_names_ = false;
};

// The engine below the packs, which holds the pointers and all other rows.
struct Tables {
    port::Engine& engine;
    rocksdb::DB& db;
    // Begins to compact the range. Returns false, and does nothing, while an earlier call runs.
    std::function<bool(std::string from, std::string to)> compact;
};

struct Options {
    PackRule rule;
    uint64_t pack_bytes;     // a pack is closed at this size
    uint64_t reserve_bytes;  // a staging leaves this much of the disk available
    Duration pause;          // between two rounds of the collector, or 0 for no collector
    std::optional<Log> log;
};

class Store {
public:
    struct Pack {
        uint64_t settled = 0;
        uint64_t values = 0, live_bytes = 0;  // as of the last check, and what was added since
        uint64_t deleted_bytes = 0;           // of the values that were deleted since that check
        uint64_t garbage_bytes = 0;           // dead at that check, but too scattered to be freed
        uint64_t checked_round = 0;           // of the collector
        uint32_t links = 0;                   // views that have linked its values to a staging
        bool is_doubted = false;              // it may have garbage that these numbers lack
        bool is_open = false;                 // more values may be appended
        bool is_staged = false;               // its pointers are not installed yet
    };
    // Ranges of keys that were deleted, and the state just before that.
    struct Deletion {
        std::unique_ptr<rocksdb::ManagedSnapshot> before;
        std::vector<port::Span> spans;
    };
    // Values that are in a pack, and whose rows are still to be written.
    struct Appended {
        Files::WriterPtr writer;
        std::vector<Bytes> pointers;
        port::EngineBatch rows;  // to be written with the pointers
        uint64_t bytes = 0;
    };
    // Keeps all that a snapshot may read from being freed. It is made before that snapshot.
    class Pin {
    public:
        explicit Pin(Store& store);
        ~Pin();
        Pin(const Pin&) = delete;
        Pin& operator=(const Pin&) = delete;
        // Call this once the snapshot exists. Packs that are created later can then be freed.
        void leave_out_later_packs();

    private:
        Store& store_;
        std::multimap<port::EngineSeq, uint64_t>::iterator place_;
    };

    // Errors: those of a read.
    static Result<std::unique_ptr<Store>> open(Tables tables, Files& files, Options options);

    // From now on, values go into packs.
    void begin();
    bool has_begun() const { return has_begun_; }
    bool is_for_pack(const Bytes& key, const Bytes& value) const;
    bool is_pointer(std::string_view stored) const { return packs::is_pointer(mark_, stored); }
    Bytes encode(const Pointer& pointer) const { return encode_pointer(mark_, pointer); }
    // Writes the mark, unless the tables have it.
    Result<void> store_mark();
    // Whether the value's pack is missing or too short, or the value lies in no pack.
    bool is_missing(const Extent& extent) const { return files.places.is_missing(extent); }
    // Returns the pointer of the value's row or of its spare, or nothing if the value is dead.
    Result<std::optional<Bytes>> pointer_of(const Listed& listed, port::EngineSnapshot& rows) const;
    // Returns a part of the value for which a table holds `stored`.
    Result<Bytes> value_of(const Bytes& stored, ByteRange part) const;

    // As Engine::write(). Values for which a pack has no space stay in the tables.
    Result<port::EngineSeq> write(const port::EngineBatch& batch, bool may_append);
    // Moves values into a pack. Each of `stored` stays as it is if its key has changed meanwhile.
    // Errors: those of reads and writes; NoSpace during an install.
    Result<void> move(std::span<const port::KeyValue> stored);
    // The same for values that the caller has.
    Result<void> rewrite(const std::string& stream, std::span<const port::KeyValue> stored,
                         std::span<const port::KeyValue> values);
    // Writes `rows`, and the pointers for those of `stored` that are unchanged. Returns the bytes
    // to which these pointers lead.
    Result<uint64_t> exchange(std::span<const port::KeyValue> stored,
                              std::span<const Bytes> pointers, port::EngineBatch rows);
    Result<void> add_spares(const std::string& stream, std::span<const port::KeyValue> values);
    // Errors: NoSpace if so many bytes of a snapshot would use up the reserve.
    Result<void> check_room(uint64_t bytes) const;
    // A failed disk may have held far more than the home can take.
    bool has_room_to_mend(uint64_t bytes) const;

    // These three are for a staging, which keeps its writer, and names its packs to release().
    Result<Appended> append(Files::WriterPtr writer, std::span<const port::KeyValue> values,
                            bool is_staged);
    // Returns the writer if its pack takes more. `dead_bytes` of the values have no pointer.
    Files::WriterPtr settle(Appended appended, uint64_t dead_bytes);
    void release(const std::set<uint64_t>& packs, bool are_installed);
    // No value moves between these two calls.
    Deletion begin_install(std::vector<port::Span> spans);
    void end_install(Deletion replaced);

    // The following are for the Collector.
    std::deque<Deletion> take_deletions();
    // Calls `visit` with all packs by their numbers, under the lock.
    void with_packs(const std::function<void(std::map<uint64_t, Pack>&)>& visit);
    void doubt_all();
    // Nothing more is appended to the pack, unless an append is under way.
    void close(uint64_t pack);
    // Returns true if a snapshot that is older than `seq` may read the pack.
    bool is_pinned(uint64_t pack, port::EngineSeq seq);

    // The following are for the Mover.
    const DiskRecord& disks_at_opening() const { return disks_; }
    uint64_t last_pack();
    // A file of this pack was found or made. It may lack holes, or have no live value at all.
    void adopt(uint64_t pack, uint64_t bytes);
    // How closed packs leave the home. Without other disks, it is Free.
    enum class Outflow : uint8_t { Free, Slow, Blocked };
    std::atomic<Outflow> outflow{Outflow::Free};
    std::atomic<bool> is_crowded{false};  // writers should hold back

    const Tables tables;
    Files& files;
    const Options options;
    std::mutex checking;  // held while a pack is checked, and while values are linked
    Bell bell;            // rings when there is something to collect

private:
    Store(Tables below, Files& pack_files, Options chosen)
        : tables(std::move(below)), files(pack_files), options(std::move(chosen)) {}

    Result<void> check_sizes(port::EngineSnapshot& rows);
    Result<Appended> append_to(const std::string& stream, std::span<const port::KeyValue> values);
    void settle_in(const std::string& stream, Appended appended, uint64_t dead_bytes);
    Result<port::EngineSeq> write_rows(const port::EngineBatch& rows);
    void note(Deletion deletion);

    std::string mark_;
    DiskRecord disks_;
    std::atomic<bool> has_begun_{false}, has_stored_mark_{false}, has_packs_{false};
    std::atomic<uint64_t> unflushed_bytes_{0};
    // Writes share this lock. A move holds it while it compares and replaces its pointers.
    std::shared_mutex swap_;
    uint32_t installs_ = 0;  // under swap_

    std::mutex mutex_;
    std::map<uint64_t, Pack> packs_;
    uint64_t last_pack_ = 0;
    std::map<std::string, Files::WriterPtr> open_;  // by stream; absent while one is in use
    std::deque<Deletion> deletions_;
    std::multimap<port::EngineSeq, uint64_t> pins_;  // with the last pack that each may read
};

// The thread that frees the space of deleted values.
// 1. Deletions only tell it which packs to check. A check looks up every key that the pack lists.
// 2. What a check finds dead is freed once that state is durable, and no snapshot is older.
// 3. A pack without live values is deleted. Long dead ranges of other packs become holes.
// 4. If the garbage that remains is more than an eighth of the live bytes, the values of the
//    sparsest packs are moved. Only these values are written a third time.
// 5. When it has nothing else to do, it checks the packs that the engine found at its start, and
//    moves large values that earlier versions stored in tables.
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
