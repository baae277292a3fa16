// sim/world/programs/submitter.h: a machine that starts programs, and judges them when the faults
// have ended (`world programs=N`). Beside the rules of launcher.h, these must hold:
// 1. Every program whose start was acknowledged ends.
// 2. Its log has the beginning of its output, with nothing twice, and all of it if it has exited.
// 3. A program that restarts has all its copies again, and ends when it is killed.
#pragma once

#include "sim/world/client.h"
#include "sim/world/flows/asker.h"
#include "sim/world/programs/launcher.h"
#include "wire/json/json.h"

namespace asterias::sim {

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
