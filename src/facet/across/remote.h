// facet/across/remote.h: evaluates a cross-group command (plan.h) at its coordinator, while the
// keys are locked in their groups.
//
// 1. The records of the keys are fetched first, and elements only when the evaluation needs them.
//    Then the evaluation begins again, so LMOVE between two long lists reads only their ends.
// 2. Each miss in a collection fetches more, and after a few misses the whole collection.
// 3. A collection whose new key lies in another group is written there in full.
// Threading: one owner at a time.
#pragma once

#include <map>

#include "core/transaction/participant.h"
#include "facet/across/limits.def"
#include "facet/across/plan.h"

namespace asterias::across {

inline constexpr std::string_view kFetchedTooMuch =
    "ERR nothing was done: the command would read more than 67108864 bytes of keys in different "
    "keyspaces or partitions (transaction-fetched-bytes-max). Give them one prefix and hash tag";

inline constexpr std::string_view kCalledTooMuch =
    "ERR nothing was done: the script sends more than 33554432 bytes to queues and topics "
    "(script-called-bytes-max). Let it do less at a time";

class Remote : protected kv::View {
public:
    Remote(kv::Command command, const Places& places);

    // Returns the data that must be fetched from each group before the next evaluate().
    const std::map<GroupId, std::vector<txn::Wanted>>& wanted() const { return wanted_; }
    // Takes the answer to the group's first wanted item. Returns false for kFetchedTooMuch.
    bool take(GroupId group, const txn::Fetched& fetched);
    size_t fetched_bytes() const { return fetched_bytes_; }
    int64_t now_ms() const { return now_ms_; }  // the latest time that a leader has told

    struct Result {
        kv::Reply reply;
        std::map<GroupId, kv::Evaluation> effects{};  // only for groups with writes
        bool grows = false;
        std::vector<kv::Published> published{};
    };
    // Requires: wanted() is empty. Returns nullopt if more data must be fetched first.
    std::optional<Result> evaluate(uint64_t random);

protected:
    struct Missed {};  // thrown when the evaluation needs data that is not fetched yet
    struct Collection {
        GroupId group;
        Bytes key;  // the collection's key in that group
        uint64_t size = 0;
        size_t misses = 0;
        bool is_wanted_whole = false;
    };

    std::optional<Bytes> get(const Bytes& key) override;
    std::vector<kv::Pair> range(const Bytes& from, const Bytes& to, size_t limit,
                                kv::Direction direction) override;
    bool serves(std::string_view user_key) override;

    static bool is_flush(const kv::Write& write);
    // Adds to wanted() what the evaluation has missed in the collection.
    virtual void want(std::string_view id, Collection& collection, txn::Wanted wanted);
    void want_whole(std::string_view id, Collection& collection);
    virtual kv::Evaluation evaluate_command(kv::Context context);
    GroupId group_of(const Bytes& data_key) const;
    // Returns the end of the range from `data_key` on in which all keys of the group are fetched.
    Bytes known_until(GroupId group, const Bytes& data_key) const;

    kv::Command command_;
    const Places places_;
    std::map<Bytes, GroupId> groups_;  // by user key
    std::vector<GroupId> flushed_;
    std::vector<Bytes> keys_;       // the result of kv::keys_read()
    std::map<Bytes, Bytes> known_;  // the fetched key records and elements
    std::map<std::string, Collection, std::less<>> collections_;  // by id
    std::map<GroupId, std::vector<txn::Wanted>> wanted_;

private:
    Collection* collection_of(const Bytes& element);
    void take_pair(GroupId group, const kv::Pair& pair);
    void cover(Bytes from, Bytes to);
    bool covers(const Bytes& from, const Bytes& to) const;
    [[noreturn]] void miss(std::string_view id, Collection& collection, txn::Wanted wanted);
    void carry_over(std::vector<kv::Write>& writes, Result& result);
    void distribute(kv::Evaluation evaluation, Result& result);

    // The start and the end of each range that is fully fetched. Ranges of keys name their group.
    std::map<Bytes, Bytes> covered_;
    size_t fetched_bytes_ = 0;
    int64_t now_ms_ = 0;
};

}  // namespace asterias::across
