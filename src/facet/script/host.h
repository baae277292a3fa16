// facet/script/host.h: what a leader gives to the evaluation of a command with scripts, and what it
// learns from it. Threading: the thread of that evaluation.
#pragma once

#include <atomic>
#include <functional>
#include <map>
#include <memory>

#include "base/time.h"
#include "facet/lua/interpreter.h"
#include "facet/parse/sequence.h"
#include "facet/script/questions.h"
#include "facet/script/reach.h"

namespace asterias::kv {

// A script that only reads never sees the variables of a library that one with more rights has set.
struct Interpreters {
    lua::Interpreter writing, reading;
};

// The user key at which a SCAN of a script goes on, by its cursor.
using ScanPlaces = std::map<uint64_t, Bytes>;

struct ScriptHost {
    std::shared_ptr<Interpreters> interpreters{};  // made when they are needed
    // Null if time stands still during an evaluation. Then only counted work ends a script.
    Instant (*clock)() = nullptr;
    Instant made_at{}, began_at{};  // by that clock: this object, and the evaluation
    int64_t made_at_micros = 0;     // wall time
    bool is_on_loop = false;
    size_t memory_max = lua::Allowed().memory_bytes;
    std::atomic<bool> is_killed = false;  // any thread may set it
    bool stores_sources = true;           // the keyspace is `default`
    bool serves_all_keys = true;          // there is no other keyspace
    // Whether the group has every key that begins so. Null if it has all keys, and on the loop.
    std::function<bool(std::string_view prefix)> serves_all_with{};
    std::shared_ptr<const ScanPlaces> known_places{};
    Reach* reach = nullptr;  // null at a leader

    Sequence* sequence = nullptr;  // set by evaluate()
    uint64_t work = 0;
    bool timed_out = false;
    bool has_called_function = false;
    Questions questions{};
    struct LogLine {
        bool is_warning;
        std::string text;
    };
    std::vector<LogLine> lines{};
    ScanPlaces places{};  // of the cursors that were given out and not used

    Duration since(Instant earlier) const { return clock ? clock() - earlier : Duration(); }
};

}  // namespace asterias::kv
