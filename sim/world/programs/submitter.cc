#include "sim/world/programs/submitter.h"

#include "facet/job/spec.h"

namespace asterias::sim {
namespace {

constexpr size_t kSinglesMost = 60, kKeptCopies = 3;

std::string counting(uint64_t last, job::Demand demand = {}) {
    return job::json_of(
        {.command = {"count", std::to_string(last)}, .demand = demand, .token = "t"});
}

}  // namespace

Submitter::Submitter(port::Shard& shard, const std::string& address,
                     std::vector<port::Address> doors, std::shared_ptr<StartBook> book,
                     Observations& seen, Prng prng)
    : Asker(shard, std::move(doors), seen.strange, prng),
      seen_(seen),
      book_(std::move(book)),
      suffix_(address.substr(address.rfind('.') + 1)) {
    questions_.push_back({{"JOB.RUN", "kept" + suffix_,
                           counting(1'000'000, {.copies = kKeptCopies, .restarts = true})}});
    questions_.push_back({{"JOB.CRON", "cron" + suffix_, "@every 1s", counting(3)}});
}

void Submitter::show(const std::string& name, std::function<void(const json::Value&)> take) {
    waits_for_ = "the program " + name + " does not come to its end";
    questions_.push_back({{"JOB.SHOW", name}, [take = std::move(take)](const resp::Value& reply) {
                              take(json::parse_or_null(reply.text.view()));
                          }});
}

void Submitter::think() {
    for (std::string& breach : std::exchange(book_->breaches, {}))
        breaches_.push_back(std::move(breach));
    const std::string single = "single" + suffix_ + "-";
    if (!seen_.stopping) {
        if (lengths_.size() == kSinglesMost || !prng_.chance(0.1)) return;
        const uint64_t length = prng_.chance(0.5) ? 2 : 40;
        questions_.push_back(
            {{"JOB.RUN", single + std::to_string(lengths_.size()), counting(length)}});
        lengths_.push_back(length);
    } else if (judged_ < lengths_.size()) {
        show(single + std::to_string(judged_), std::bind_front(&Submitter::judge_single, this));
    } else if (!waits_for_.empty()) {
        show("kept" + suffix_, std::bind_front(&Submitter::judge_kept, this));
    }
}

void Submitter::judge_single(const json::Value& program) {
    if (program.string("state") != "ended") return;
    const std::string name = program.string("name");
    const bool has_exited = program.string("exit_code") == "0";
    ++sites_[has_exited ? "programs.exited" : "programs.lost"];
    std::string whole;
    for (uint64_t number = 1; number <= lengths_[judged_]; ++number)
        whole += std::to_string(number) + "\n";
    ++judged_;
    questions_.push_back({{"JOB.LOGS", name}, [=, this](const resp::Value& page) {
                              std::string log;
                              for (const resp::Value& piece : page.items.at(3).items)
                                  log += piece.items.at(2).text.view();
                              if (has_exited ? log != whole : !whole.starts_with(log))
                                  breaches_.push_back("the log of " + name + " is wrong: " + log);
                          }});
}

void Submitter::judge_kept(const json::Value& program) {
    const auto copies = program.array("copies");
    if (program.string("state") == "ended") return waits_for_.clear();
    if (std::ranges::any_of(copies, [](auto& copy) { return copy.string("state") != "running"; }))
        return;
    for (const json::Value& copy : copies)
        sites_["programs.restarted"] += copy.number("restarts");
    for (const char* name : {"cron", "kept"})
        questions_.push_back({{"JOB.KILL", name + suffix_}});
}

}  // namespace asterias::sim
