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

#include "core/transaction/fetch.h"
#include "facet/across/limits.def"
#include "facet/across/plan.h"

namespace asterias::across {

inline constexpr std::string_view kFetchedTooMuch =
    "ERR nothing was done: the command would read more than 67108864 bytes of keys in different "
    "keyspaces or partitions (transaction-fetched-bytes-max). Give them one prefix and hash tag";

class Remote final : private kv::View {
public:
    Remote(kv::Command command, const Places& places);

    // Returns the data that must be fetched from each group before the next evaluate().
    const std::map<GroupId, std::vector<txn::Wanted>>& wanted() const { return wanted_; }
    // Takes the answer to the group's first wanted item. Returns false for kFetchedTooMuch.
    bool take(GroupId group, const txn::Fetched& fetched);
    size_t fetched_bytes() const { return fetched_bytes_; }

    struct Result {
        kv::Reply reply;
        std::map<GroupId, kv::Evaluation> effects{};  // only for groups with writes
    };
    // Requires: wanted() is empty. Returns nullopt if more data must be fetched first.
    std::optional<Result> evaluate(uint64_t random);

private:
    struct Missed {};  // thrown when the evaluation needs data that is not fetched yet
    struct Collection {
        GroupId group;
        Bytes key;  // the collection's key in that group
        size_t misses = 0;
        bool is_wanted_whole = false;
    };

    std::optional<Bytes> get(const Bytes& key) override;
    std::vector<kv::Pair> range(const Bytes& from, const Bytes& to, size_t limit,
                                kv::Direction direction) override;
    bool serves(std::string_view user_key) override;

    Collection* collection_of(const Bytes& element);
    void cover(Bytes from, Bytes to);
    bool covers(const Bytes& from, const Bytes& to) const;
    void want_whole(std::string_view id, Collection& collection);
    [[noreturn]] void miss(std::string_view id, Collection& collection, txn::Wanted wanted);
    kv::Evaluation evaluate_command(uint64_t random);
    void carry_over(std::vector<kv::Write>& writes, Result& result);
    void distribute(kv::Evaluation evaluation, Result& result);
    GroupId group_of(const Bytes& data_key) const;

    kv::Command command_;
    std::map<Bytes, GroupId> groups_;  // by user key
    std::vector<GroupId> flushed_;
    std::vector<Bytes> keys_;         // the result of kv::keys_read()
    std::map<Bytes, Bytes> known_;    // the fetched key records and elements
    std::map<Bytes, Bytes> covered_;  // start and end of each range that is fully fetched
    std::map<std::string, Collection, std::less<>> collections_;  // by id
    std::map<GroupId, std::vector<txn::Wanted>> wanted_;
    size_t fetched_bytes_ = 0;
    int64_t now_ms_ = 0;
};

}  // namespace asterias::across
