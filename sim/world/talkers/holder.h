// sim/world/talkers/holder.h: a client that takes a lock and writes under it (`world holders=N`),
// and the judge of all of them. A holder now and then stops renewing and goes on writing, as a
// program does that was paused.
// 1. The tokens that a list has received never fall, whichever group it lies in.
// 2. Once a holder has used its token on one key, no list that was then in the same group receives
//    a lower one, wherever it moves later. For that, the holder reads the length of such a list.
// 3. No two leases get the same token.
// 4. A lease is not reported as ended while its time lasts, with a margin for clocks.
// 5. After a recovery no earlier token is accepted, and no earlier lease is renewed.
#pragma once

#include <map>

#include "core/catalogue/catalogue.h"
#include "sim/world/client.h"
#include "sim/world/talkers/talker.h"

namespace asterias::sim {

// What the holders of a run share.
struct Holdings {
    std::vector<std::string> lists;
    std::map<std::string, std::string> leases;  // by token
    // Behind its first `length` elements, a list may have no token below this one.
    struct Seal {
        std::string token, used_on;
        size_t length = 0;
    };
    std::map<std::string, std::vector<Seal>> seals;  // by list
    // The newest catalogue that any node has had.
    std::function<std::shared_ptr<const catalogue::Catalogue>()> catalogue;
    uint64_t written = 0, fenced = 0, fenced_by_era = 0;
};

class LockHolder final : private Talker {
public:
    // `seen` and `all` outlive it.
    LockHolder(port::Shard& shard, std::vector<port::Address> doors, Observations& seen,
               Holdings& all, Prng prng)
        : Talker(shard, std::move(doors), seen.strange, prng), seen_(seen), all_(all) {}

    // It has read and judged all lists, which it does when the clients stop.
    bool is_done() const { return lists_read_ == all_.lists.size(); }

private:
    enum class Asked : uint8_t { Nothing, Grant, Acquire, Renew, Write, Measure, Release, Read };

    void begin() override { asked_ = Asked::Nothing; }
    void step() override;
    void take(const resp::Value& reply) override;
    void ask(Asked what, const std::string& words);
    void write();
    void measure_neighbour();
    void take_renewal();
    void take_write();
    void take_token(const std::string& token);
    void take_error(Asked asked, std::string_view error);
    void judge_list(const resp::Value& list);

    Observations& seen_;
    Holdings& all_;
    Asked asked_ = Asked::Nothing;
    Duration asked_at_{}, renewed_at_{};
    std::string lease_, token_;
    std::shared_ptr<const catalogue::Catalogue> asked_in_;
    // How many recoveries there had been when the lease was asked for, when it was granted, and
    // when the token arrived.
    size_t recovered_before_grant_ = 0, recovered_at_grant_ = 0, recovered_at_token_ = 0;
    std::string used_on_, measured_;  // the keys of the last write and of the measurement behind it
    uint64_t writes_left_ = 0;
    bool is_paused_ = false;  // it does not renew, and writes until it is refused
    size_t lists_read_ = 0;
};

}  // namespace asterias::sim
