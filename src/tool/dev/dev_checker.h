// tool/dev/dev_checker.h: one run of the checker of `asterias dev`. A Redis client of each node
// appends numbers to a list of its own. Another client reads the whole lists again and again, and
// has them judged (dashboard/ledger.h). The lists are deleted at the end.
// Threading: a thread for each client; the methods may be called from any other.
#pragma once

#include <condition_variable>
#include <mutex>
#include <thread>

#include "client/client.h"
#include "edge/dashboard/ledger.h"

namespace asterias::app {

class Checker {
public:
    enum class State : uint8_t { Idle, Running, Finishing, Finished };
    struct Figures {
        State state = State::Idle;
        std::vector<uint64_t> acknowledged;  // by node
        uint64_t refused = 0, unknown = 0;
        dashboard::Verdict verdict;  // a loss stays in it, even if the write comes back
        bool current = false;        // the last read succeeded, and began after mark()
        Duration gap{};              // the longest time without any acknowledgement since mark()
    };

    // `prefix` begins the names of its keys.
    Checker(std::vector<port::Address> nodes, std::string prefix);
    ~Checker();

    void mark();
    // Ends the writing. The state is Finished once all writes have been read back.
    void finish();
    Figures figures() const;

private:
    using Clock = std::chrono::steady_clock;
    std::string key(size_t node) const { return prefix_ + std::to_string(node + 1); }
    void write_loop(size_t node);
    void record(size_t node, dashboard::Fate fate);
    void verify_loop();
    Result<dashboard::Verdict> verify(const port::Address& through);
    void delete_lists() const;

    const std::vector<port::Address> nodes_;
    const std::string prefix_;
    mutable std::mutex mutex_;
    std::condition_variable changed_;
    Figures figures_;
    std::vector<std::vector<dashboard::Fate>> fates_;
    Clock::time_point marked_ = Clock::now(), acknowledged_ = marked_;
    size_t writers_;
    bool abandoned_ = false;
    std::vector<std::jthread> threads_;  // last: they use the others
};

}  // namespace asterias::app
