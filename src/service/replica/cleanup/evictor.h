// service/replica/cleanup/evictor.h: finds the keys of a keyspace that were used longest ago. The
// quota (quota.h) decides whether any of them go, and how many.
//
// A key was last used when it was written, or read at this leader. Some hundred keys, which the
// key count drew at random, say before which moment the oldest part of the keyspace was used. Then
// a walk over the records, which goes on where the last one ended, finds what is older.
//
// A pass reads off the shard: begin(); Survey::draw(); choose_age(); Survey::find_old(); take()
// says which records to read once more; judge() gets their heads; front() and pop() hand out the
// deletions, the oldest first. Between take() and pop() touch() is called for every write that the
// leader proposes: such a key is spared. So a deletion that pop() hands out is right at that
// moment.
// Threading: one shard; a Survey any thread.
#pragma once

#include <array>
#include <deque>
#include <optional>
#include <unordered_map>
#include <vector>

#include "base/prng.h"
#include "base/time.h"
#include "core/store/facet.h"
#include "core/store/record.h"
#include "port/engine.h"

namespace asterias::replica {

// What a sample of its keys says of a keyspace. The sample is that of the key count
// (core/store/indexes/key_counter.h). Threading: a thread that may wait for files.
struct Drawn {
    Bytes data_key, record;
    double keys = 1;  // that it stands for
};

struct Estimate {
    uint64_t bytes = 0;
    // The hash tag, or the key without one, that has the most of them in the sample.
    std::string heaviest{};
    bool is_tag = false;
    uint64_t heaviest_bytes = 0;
};
// The size of a keyspace, roughly: enough to place its copies. Errors: those of the engine.
// For a facet, the result is the size of the elements that were read, so it is too low for a large
// one.
Result<Estimate> estimate_bytes(port::EngineSnapshot& view, GroupId group, KeyspaceId keyspace,
                                kv::Facet facet);

// When keys were read last, by their hash. It grows while it would have to forget a read that still
// matters, up to a limit; then it forgets the oldest ones.
class LastReads {
public:
    // `bytes_max` is the limit of the keyspace.
    void note(const Bytes& key, HybridTime now, uint64_t bytes_max);
    // 0 if no read is known. The time is rounded up.
    HybridTime of(const Bytes& key) const;
    // Reads up to this time do not protect a key any more.
    void expire(HybridTime until) { expired_ = until; }

private:
    struct Read {
        uint32_t hash = 0;
        uint32_t time = 0;  // in units since first_; 0 if the place is free
    };
    static constexpr size_t kWays = 8;
    using Bucket = std::array<Read, kWays>;

    HybridTime time_of(const Read& read) const;
    // The place of the hash, or else the one that was read longest ago.
    Read& place_for(uint32_t hash);
    void grow();

    std::vector<Bucket> buckets_;  // a power of two
    HybridTime first_, expired_;
};

// One look at the keyspace, against a frozen view.
struct Survey {
    struct Key {
        Bytes data_key;
        HybridTime used;
        double keys = 1;  // that it stands for
    };

    GroupId group;
    KeyspaceId keyspace;
    HybridTime now;
    Prng prng;
    Bytes hand{};  // the data key at which the last walk ended; empty: it begins

    std::vector<Key> sample{};
    HybridTime used_until{};  // a key that was used later is not old
    size_t wanted = 0;        // old keys
    std::vector<Key> old{};
    std::optional<Error> error{};

    void draw(port::EngineSnapshot& view);
    void find_old(port::EngineSnapshot& view);
    // A time far ahead is that of a wrong clock. Such a record counts as the oldest.
    HybridTime written(const Bytes& record) const;
};

class Evictor {
public:
    struct Victim {
        HybridTime used;
        Bytes deadline_entry{};  // of the index by deadline; empty: it has none
        Bytes collection{};      // its id, if its elements are records of their own
    };

    // A lead begins or ends.
    void reset();
    LastReads& reads() { return reads_; }
    bool is_due(Instant now) { return !busy_ && !front() && now >= rests_until_; }
    // A pass is void when pass() has another value than begin() gave.
    uint64_t begin();
    uint64_t pass() const { return pass_; }
    const Bytes& hand() const { return hand_; }
    // `surplus` is the part of the keyspace that has to go, from 0 to 1.
    void choose_age(Survey& survey, double surplus);
    // `spares`: a record that is being written. Returns the records to read.
    std::vector<Bytes> take(Survey& survey, const std::function<bool(const Bytes&)>& spares);
    void judge(const Survey& survey, const std::vector<Bytes>& keys,
               const std::vector<std::optional<Bytes>>& heads);
    void end(Instant now);

    void touch(const Bytes& data_key) {
        if (!held_.empty()) held_.erase(data_key);
    }
    void touch_all() { held_.clear(); }
    // nullptr: there is none.
    const std::pair<const Bytes, Victim>* front();
    void pop();

private:
    bool busy_ = false;
    uint64_t pass_ = 0;
    Instant rests_until_;
    Bytes hand_;
    LastReads reads_;
    std::unordered_map<Bytes, Victim> held_;
    std::deque<Bytes> judged_;  // of held_, or touched since
};

}  // namespace asterias::replica
