// service/replica/leader/hot_keys.h: the keys and hash tags that the latest commands of a group
// have named most often. It counts a sample of the commands by the Space-Saving algorithm, and
// halves the counts every few seconds. Threading: pure.
#pragma once

#include <vector>

#include "base/prng.h"
#include "base/time.h"
#include "core/store/command.h"
#include "wire/members.h"

namespace asterias::replica {

struct HotKey {
    static constexpr size_t kNameBytesMax = 128;

    std::string name;  // truncated to kNameBytesMax
    bool is_tag = false;
    uint64_t percent = 0;  // a lower bound on the key's share of the commands
    bool operator==(const HotKey&) const = default;
    WIRE_FIELDS(name, is_tag, percent)
};

class HotKeys {
public:
    // Call once per command. If the result is true, pass the command to note().
    bool is_due() { return ++passed_ >= stride_; }
    // The more commands are `waiting`, the fewer of them are counted.
    void note(const kv::Command& command, Instant now, size_t waiting = 0);

    // Returns the hottest keys first, or nothing if there were too few recent commands.
    std::vector<HotKey> list(Instant now) const;
    uint64_t highest_percent(Instant now) const;

private:
    struct Counted {
        uint64_t hash = 0;
        std::string name{};
        bool is_tag = false;
        uint64_t count = 0, error = 0;  // `error` is the count inherited from an evicted key
        uint64_t sample = 0;            // the last sample that contained this key
    };
    void count(std::string_view name, bool is_tag, uint64_t weight);
    int halvings_until(Instant now) const;
    bool has_enough(Instant now) const;

    std::vector<Counted> counted_;
    uint64_t total_ = 0, samples_ = 0, passed_ = 0, stride_ = 1;
    Instant halved_at_;
    Prng prng_{1};
};

}  // namespace asterias::replica
