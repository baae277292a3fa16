// service/restore/replayer.h: rebuilds a moment of the stream in an engine.
// 1. The result has the records of each group at its index of the moment, under their usual keys.
//    Decided intents are applied. Elements that no key names, and the intents themselves, remain.
// 2. The replay begins with the newest backup before the moment, or with an older one if a chunk is
//    lost. It succeeds only if the entries connect up to the moment.
// 3. The moment is never later than the wish, and at most kDistanceMsMax earlier.
// 4. Files of another history are passed over. If they cannot be told apart, the replay fails.
// Threading: one shard, which blocks while the engine is read.
#pragma once

#include "core/catalogue/catalogue.h"
#include "core/store/evaluation.h"
#include "core/store/record.h"
#include "core/store/view.h"
#include "port/engine.h"
#include "service/restore/reader.h"

namespace asterias::restore {

// Walks over the records of an engine that have a prefix. It blocks.
// Errors: those of the engine. Threading: one thread.
class Cursor {
public:
    // The view outlives the cursor.
    Cursor(port::EngineSnapshot& view, const Bytes& prefix)
        : view_(view), from_(prefix), to_(kv::after_prefix(prefix)) {}

    // Returns the current record, which is valid until pop(), or null at the end.
    Result<const port::KeyValue*> peek() {
        if (next_ == page_.size() && has_more_) {
            page_ = TRY(view_.scan(from_.view(), to_.view(), kPage));
            next_ = 0;
            has_more_ = kPage.reached_by(page_);
            if (has_more_) from_ = kv::next_key(page_.back().key);
        }
        return next_ < page_.size() ? &page_[next_] : nullptr;
    }
    // Requires: peek() has returned a record.
    void pop() { ++next_; }

private:
    static constexpr port::ScanLimit kPage{.entries = 512, .bytes = 256 * 1024};

    port::EngineSnapshot& view_;
    Bytes from_, to_;
    std::vector<port::KeyValue> page_;
    size_t next_ = 0;
    bool has_more_ = true;
};

// Calls `visit` with the key and the value of each record, until it returns an error.
Result<> for_each_record(port::EngineSnapshot& view, const Bytes& prefix, const auto& visit) {
    for (Cursor cursor(view, prefix);; cursor.pop()) {
        const port::KeyValue* record = TRY(cursor.peek());
        if (!record) return {};
        if (Result<> visited = visit(record->key, record->value); !visited) return visited;
    }
}

// The records that the caller needs. Others may be missing or wrong. `system` is always rebuilt.
struct Selection {
    // Takes the name of a keyspace. Null selects all keyspaces.
    std::function<bool(std::string_view)> has_keyspace{};
    // If set, the groups of chunks and of topics get only the elements whose own keys begin with
    // one of these. Requires: no prefix begins with another.
    std::optional<std::set<std::string, std::less<>>> bulk_prefixes{};

    bool has(std::string_view keyspace) const { return !has_keyspace || has_keyspace(keyspace); }
    // True if a selected element of such a group may have an own key in [first, last].
    bool has_bulk_between(std::string_view first, std::string_view last) const;
};

// Gets the files that were read, and the number of all that are to be read.
using ReplayProgress = std::function<void(uint64_t done, uint64_t all)>;

struct ReplayOptions {
    Wish wish{};
    Selection selection{};
    ReplayProgress progress{};
};

struct Replayed {
    stream::Moment moment{};
    catalogue::Catalogue catalogue{};
    backup::Timeline timeline{};
    Bytes identity{};  // Backup::identity of a backup that has the moment's CA, if any has
    // The groups of the moment. Only copies of `ap` keyspaces can be missing.
    std::set<GroupId> groups{};
    std::vector<std::string> notes{};  // for the operator
    std::string loss{};                // a file that was needed, but is missing or damaged
};

// Replaces all content of the engine. The caller awaits the task, so the references outlive it.
// Errors: NotFound (the store has no such moment), Conflict (the operator must choose), Corrupt (a
// file is lost or damaged), NoSpace, Unsupported, and those of the store and the engine.
port::Task<Result<Replayed>> replay(Reader& reader, port::Engine& engine, ReplayOptions options);

// Collects writes, and waits while the engine stalls. Errors: NoSpace, Io.
class EngineWriter {
public:
    // The engine outlives the writer, and the writer its tasks.
    EngineWriter(port::Engine& engine, Rest rest) : engine_(engine), rest_(std::move(rest)) {}

    void add(kv::Write write);
    // Deletes all content.
    void clear();
    port::Task<Result<>> flush();

private:
    port::Engine& engine_;
    const Rest rest_;
    port::EngineBatch batch_;
};

}  // namespace asterias::restore
