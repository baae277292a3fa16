// core/transaction/ledger.h: what a group stores of transactions over groups, and the locks that
// follow from it (docs/internals/formats/transactions.md). A ledger has all records of the group in
// kv::Space::Prepared, and changes only by their writes.
//
// 1. An intent is a prepared part. It locks its keys, in every database, or the whole group.
// 2. A decision says that a transaction is committed. The anchor keeps it until no intent is left.
// 3. A fence says that no transaction of a coordinator up to some id commits any more. Without a
//    decision, such a transaction is aborted or wholly resolved.
// Threading: none; one owner.
#pragma once

#include <map>
#include <set>
#include <unordered_set>

#include "core/store/evaluation.h"
#include "core/transaction/step.h"

namespace asterias::txn {

// The writes, notices and messages of an evaluation.
Bytes encode_effects(const kv::Evaluation& evaluation);
// The names of the notices point into `bytes`. Errors: Corrupt.
Result<kv::Evaluation> decode_effects(const Bytes& bytes);

struct Intent {
    GroupId anchor;
    bool locks_all = false;
    std::vector<Bytes> keys{};  // of users
    Bytes effects{};
    uint64_t serial = 0;  // in this ledger; it rises with each new intent
};

// A transaction that has a record in a group.
struct Unfinished {
    Id id;
    GroupId anchor{};                     // of an intent, else 0
    std::vector<GroupId> participants{};  // of a decision
    uint64_t keys = 0;                    // that are locked; 0: all, or none of a decision
    Bytes first_key{};
    uint64_t age_ms = 0;  // since this leader has heard of it
    bool operator==(const Unfinished&) const = default;
};
Bytes encode(const std::vector<Unfinished>& all);
// Errors: Corrupt.
Result<std::vector<Unfinished>> decode_unfinished(const Bytes& bytes);

class Ledger {
public:
    explicit Ledger(GroupId group) : group_(group) {}

    // A write in kv::Space::Prepared, or a record that was read. Errors: Corrupt, Unsupported.
    Result<void> note(const kv::Write& write);

    const Intent* intent(const Id& id) const;
    bool is_committed(const Id& id) const { return decisions_.contains(id); }
    bool is_fenced(const Id& id) const;
    bool is_empty() const { return intents_.empty() && decisions_.empty(); }
    std::vector<Unfinished> unfinished() const;

    bool has_locks() const { return !intents_.empty(); }
    bool locks_all() const { return locking_all_ > 0; }
    bool locks(const Bytes& user_key) const { return locks_all() || locked_.contains(user_key); }
    // About what the intents add to the keyspace if they are all committed and replace nothing.
    uint64_t prepared_bytes() const { return prepared_bytes_; }
    uint64_t newest_serial() const { return last_serial_; }
    bool has_locks_up_to(uint64_t serial) const {
        return !serials_.empty() && *serials_.begin() <= serial;
    }

    // These only make the writes.
    kv::Write put(const Id& id, const Intent& intent) const;
    kv::Write drop_intent(const Id& id) const;
    kv::Write put_decision(const Id& id, const std::vector<GroupId>& participants) const;
    kv::Write drop_decision(const Id& id) const;
    kv::Write put_fence(const Id& id) const;

private:
    void add(const Id& id, Intent intent);
    void remove(std::map<Id, Intent>::iterator intent);

    GroupId group_;
    std::map<Id, Intent> intents_;
    std::map<Id, std::vector<GroupId>> decisions_;
    std::map<std::pair<NodeId, ShardId>, Id> fences_;
    std::unordered_set<Bytes> locked_;
    std::set<uint64_t> serials_;
    size_t locking_all_ = 0;
    uint64_t last_serial_ = 0, prepared_bytes_ = 0;
};

}  // namespace asterias::txn
