// sim/world/programs.h: simulated programs: the twin of runtime/sandbox, and the machine that
// starts and judges them.
#pragma once

#include <functional>
#include <map>

#include "port/launcher.h"
#include "port/shard.h"
#include "sim/world/client.h"
#include "sim/world/flows/asker.h"
#include "wire/json/json.h"

namespace asterias::sim {

// The twin of runtime/sandbox. A program is the two words "count" and N: it prints the numbers from
// 1 to N, one in each step, and exits with 0. The launchers of all nodes keep one book, which finds
// these breaches:
// 1. A copy runs twice at the same time.
// 2. A program that does not restart, or a tick of a cron entry, starts twice.
struct StartBook {
    struct Start {
        Instant until;  // in virtual time: its end, or else its deadline
    };
    // By "NAME copy N" or "NAME tick T". The names of programs that restart begin with "kept".
    std::map<std::string, std::vector<std::shared_ptr<Start>>> starts;
    std::vector<std::string> breaches;
};

// `virtual_now` is the time of the world, which goes on while the node is paused.
std::shared_ptr<port::Launcher> make_launcher(port::Shard& shard, std::shared_ptr<StartBook> book,
                                              std::function<Instant()> virtual_now);

// A machine that starts programs, and judges them when the faults have ended (`world programs=N`).
// Beside the rules of programs.h, these must hold:
// 1. Every program whose start was acknowledged ends.
// 2. Its log has the beginning of its output, with nothing twice, and all of it if it has exited.
// 3. A program that restarts has all its copies again, and ends when it is killed.
class Submitter final : private Asker {
public:
    // `address` is the name of its machine. `seen` outlives it.
    Submitter(port::Shard& shard, const std::string& address, std::vector<port::Address> doors,
              std::shared_ptr<StartBook> book, Observations& seen, Prng prng);

    // Empty once the clients have stopped, and all programs are judged.
    std::string missing() const { return waits_for_; }
    std::map<std::string, uint64_t> sites() const { return sites_; }

private:
    void think() override;
    void show(const std::string& name, std::function<void(const json::Value&)> take);
    void judge_single(const json::Value& program);
    void judge_kept(const json::Value& program);

    Observations& seen_;
    const std::shared_ptr<StartBook> book_;
    const std::string suffix_;
    std::vector<uint64_t> lengths_;  // of the single programs, by their numbers
    size_t judged_ = 0;
    std::string waits_for_ = "the clients have not stopped";
    std::map<std::string, uint64_t> sites_;
};

}  // namespace asterias::sim
