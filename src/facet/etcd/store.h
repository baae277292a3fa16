// facet/etcd/store.h: etcd's keys with their kept versions, as the elements of one collection.
// README.md draws the records.
// 1. All changes of one command have one revision, which is one above the last.
// 2. A read of the present meets only keys that exist, and reads only the values that it returns.
// 3. Every revision from Head::horizon on can be read.
// Threading: it lives for one evaluation.
#pragma once

#include "core/collection/collection.h"
#include "facet/etcd/head.h"

namespace asterias::etcd {

// One put of a key, without the value.
struct Version {
    Position position = 0;
    int64_t create_revision = 0, number = 0, lease = 0;
    int64_t bytes = 0;  // of key and value

    int64_t mod_revision() const { return revision_at(position); }
};

struct Lease {
    int64_t ttl = 0;  // in seconds, or 0 while its keys are being deleted
    Bytes user{};
};

class Store {
public:
    // Returns false to end the visit.
    using KeyVisitor = std::function<bool(const Bytes& key, const Version& version)>;

    explicit Store(kv::Run& run);

    const Head& head() const { return head_; }
    // With the changes of this command.
    int64_t revision() const { return head_.revision + (changes_ > 0); }
    // Once, if the command has succeeded. It writes nothing if nothing has changed.
    void commit();

    std::optional<Version> find(const Bytes& key) const;
    // In ascending order. Requires: head().horizon <= at <= revision().
    void visit(const KeyRange& range, int64_t at, const KeyVisitor& visitor) const;
    // How many keys the visits of ranges have passed, deleted ones included.
    size_t visited() const { return visited_; }
    Bytes value_of(const Version& version) const;
    // `before` is what find() returns.
    void put(const Bytes& key, const Bytes& value, int64_t lease,
             const std::optional<Version>& before);
    void remove(const Bytes& key, const Version& before);

    Changes changes(const ChangesRequest& request) const;
    // Requires: head().compacted < revision <= head().revision.
    void compact(int64_t revision);
    // Deletes some of what a compaction has given up.
    void sweep();

    std::optional<Lease> find_lease(int64_t id) const;
    void add_lease(int64_t id, const Lease& lease);
    // Both require that the lease exists.
    void put_lease(int64_t id, const Lease& lease);
    void remove_lease(int64_t id);
    void visit_leases(const std::function<bool(int64_t id)>& visitor) const;
    void visit_keys_of(int64_t lease, const std::function<bool(const Bytes& key)>& visitor) const;

private:
    enum class Section : char {
        Attached = 'a',
        Deleted = 'd',
        Keys = 'k',
        Leases = 'l',
        Versions = 'v',
    };

    Bytes key_in(Section section, std::string_view first = {}, std::string_view second = {}) const;
    Bytes change_key(Position position) const;
    Bytes version_key(const Bytes& key, Position position) const;
    std::pair<Bytes, Bytes> bounds_in(Section section, const KeyRange& range) const;
    std::optional<Version> earlier_version(const Bytes& key, int64_t at) const;
    void visit_past(const KeyRange& range, int64_t at, const KeyVisitor& visitor) const;
    void prepare_change();
    Position next_position();
    void supersede(const Bytes& key, const Version& before);
    void forget(const kv::Pair& record);

    kv::Run& run_;
    kv::Collection collection_;
    kv::Layer& records_;
    Bytes elements_, log_;  // prefixes; empty until the collection exists
    Head head_;
    int64_t changes_ = 0;
    mutable size_t visited_ = 0;
    bool has_changed_ = false;
};

// The changes of one command, from the records of the log that its event carries
// (core/feed/describe.h). Returns nullopt if they lack the previous versions that are wanted.
std::optional<Changes> changes_in_records(const Bytes& records, bool wants_previous);

// The timer of the leader that calls Store::sweep(). The names of leases have another length.
inline constexpr std::string_view kSweepTimer = "sweep";

}  // namespace asterias::etcd
