// core/store/indexes/key_counter.h: how many keys each database of a keyspace has, known without
// reading them.
//
// Of each database it holds the hashes of a sample of the keys: those whose hash begins with
// `shift` zero bits. While a database has at most kSampleMax keys, shift is 0, the sample is
// everything, and the count is exact. When the sample grows beyond kSampleMax, shift rises by one
// and half of the sample goes; the count is then the size of the sample times 2^shift. Its standard
// error is at most 1.1 % (one over the root of 8,192).
//
// Invariants: (1) note() sees every write of the keyspace, in log order, so that the sample changes
// with the keys and in the same engine batch (`rows`): a crash leaves both or neither. (2) What the
// engine holds under key_sample_prefix() is the sample; load() takes it back. (3) Where keys may
// exist that were never noted (data of an older version, a sample that became too small), a walk
// over all keys completes the sample: begin_walk(), found() for each key of a view that was taken
// afterwards, end_walk(). What note() learns meanwhile is newer than what the walk finds.
// Threading: none; pure.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <unordered_map>
#include <vector>

#include "base/prng.h"
#include "core/store/evaluation.h"

namespace asterias::kv {

// What all rows of a group's key count begin with.
Bytes key_sample_prefix(GroupId group);

// A key of the sample, and how many keys it stands for.
struct Sampled {
    Bytes data_key;
    double keys = 1;
};
// `rows`: all that lies under key_sample_prefix(), ascending, of a complete key count. Keys that
// are too long to stand in a row are left out.
std::vector<Sampled> sampled_keys(KeyspaceId keyspace, const std::vector<Pair>& rows);

class KeyCounter {
public:
    static constexpr size_t kSampleMax = 16'384;

    KeyCounter(GroupId group, KeyspaceId keyspace) : group_(group), keyspace_(keyspace) {}

    // One of the rows that lie under key_sample_prefix(), ascending over the calls; of each value
    // the first kHeadBytes will do. Errors: Corrupt, Unsupported.
    static constexpr size_t kHeadBytes = 6;
    Result<void> load(const Bytes& row, const Bytes& value);
    // After the last one. What a walk that a crash ended left behind is deleted by `rows`.
    void loaded(std::vector<Write>& rows);

    // A write of the keyspace that was applied: one of a data key, or of a range of them. Adds what
    // the engine has to write with it.
    void note(const Write& write, std::vector<Write>& rows);

    // A walk over the whole keyspace has ended once.
    bool complete() const { return complete_; }
    // Some keys are not known of, or a sample became too small to count by.
    bool wants_walk() const;
    // The data keys to walk over: from <= key < to.
    struct Range {
        Bytes from, to;
    };
    Range begin_walk();
    void found(const Bytes& data_key, bool has_deadline, std::vector<Write>& rows);
    void end_walk(std::vector<Write>& rows);

    struct Count {
        uint64_t keys = 0;
        uint64_t deadlines = 0;  // keys that have one
        bool exact = true;
    };
    // Without the keys of the keyspaces named in `hidden` (ascending). nullopt: not known, or the
    // sample is too small to tell.
    std::optional<Count> count(uint16_t database, const std::vector<std::string>& hidden) const;
    // Those that have keys, ascending.
    std::vector<uint16_t> databases() const;

    // The row of a key that was drawn, each with the same probability: the key is
    // key_of(its value). nullopt: there is none.
    std::optional<Bytes> draw(uint16_t database, const std::vector<std::string>& hidden,
                              Prng& prng) const;
    // Empty: the key is too long to stand in a row.
    static Bytes key_of(const Bytes& value);

private:
    struct Entry {
        uint32_t prefix = 0;  // hash of the key's part before its first ':'; 0: none
        bool deadline = false;
        bool gone = false;  // deleted during a walk, which may yet find it in its older view
    };
    struct Sample {
        // All keys are known whose hash begins with `known` zero bits; kNothing: none.
        uint8_t known = 0;
        // Those with so many are noted; fewer than `known` only during a walk.
        uint8_t noted = 0;
        std::unordered_map<uint64_t, Entry> keys;
        uint64_t present = 0, deadlines = 0;  // of those that `known` takes in
    };
    static constexpr uint8_t kNothing = 64;

    Sample& sample(uint16_t database);
    void put(uint16_t database, std::string_view user_key, bool deadline, std::vector<Write>& rows);
    void remove(uint16_t database, std::string_view user_key, std::vector<Write>& rows);
    void thin(uint16_t database, Sample& sample, std::vector<Write>& rows);
    void clear(const Write& range, std::vector<Write>& rows);
    bool is_hidden(const Entry& entry, const std::vector<uint32_t>& hidden) const;
    Bytes row(uint16_t database, uint64_t hash) const;
    // Deletes the rows whose hash begins with at least `least` zero bits, and fewer than `below`.
    Write drop_rows(uint16_t database, uint8_t least, uint8_t below) const;
    Write known_row(uint16_t database, const Sample& sample) const;

    GroupId group_;
    KeyspaceId keyspace_;
    bool complete_ = false;
    bool emptied_ = false;  // by a flush of the whole keyspace: no key is older than that
    bool walking_ = false;
    std::map<uint16_t, Sample> samples_;
};

}  // namespace asterias::kv
