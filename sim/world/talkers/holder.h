// sim/world/talkers/holder.h: a client that takes a lock and writes under it (`world holders=N`),
// and the judge of all of them. A holder now and then stops renewing and goes on writing, as a
// program does that was paused.
// 1. The tokens that a list has received never fall, whichever group it lies in.
// 2. No two leases get the same token.
// 3. A lease is not reported as ended while its time lasts, with a margin for clocks.
#pragma once

#include <map>

#include "sim/world/client.h"
#include "sim/world/talkers/talker.h"

namespace asterias::sim {

// What the holders of a run share.
struct Holdings {
    std::vector<std::string> lists;
    std::map<std::string, std::string> leases;  // by token
    uint64_t written = 0, fenced = 0;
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
    enum class Asked : uint8_t { Nothing, Grant, Acquire, Renew, Write, Release, Read };

    void begin() override { asked_ = Asked::Nothing; }
    void step() override;
    void take(const resp::Value& reply) override;
    void ask(Asked what, const std::string& words);
    void write();
    void take_token(const std::string& token);
    void take_error(Asked asked, std::string_view error);
    void judge_list(const resp::Value& list);

    Observations& seen_;
    Holdings& all_;
    Asked asked_ = Asked::Nothing;
    Duration asked_at_{}, renewed_at_{};
    std::string lease_, token_;
    uint64_t writes_left_ = 0;
    bool is_paused_ = false;  // it does not renew, and writes until it is refused
    size_t lists_read_ = 0;
};

}  // namespace asterias::sim
