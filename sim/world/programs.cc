#include "sim/world/programs.h"

#include "edge/shared/lifetime.h"
#include "facet/job/spec.h"

namespace asterias::sim {
namespace {

constexpr Duration kProgramStep = milliseconds(100);
constexpr int kByTermination = 143;

class CountingProgram final : public port::Child {
public:
    CountingProgram(port::Shard& shard, std::function<Instant()> virtual_now,
                    std::shared_ptr<StartBook::Start> start, const port::Launch& launch,
                    port::ChildHandler& handler)
        : shard_(shard),
          virtual_now_(std::move(virtual_now)),
          start_(std::move(start)),
          handler_(handler),
          last_(std::stoull(launch.command.at(1))),
          deadline_(launch.deadline) {
        note_deadline();
        timer_.start(kProgramStep, [this] { step(); });
    }
    ~CountingProgram() override { note_end(); }

    void set_deadline(Instant deadline) override {
        if (has_ended_ || shard_.clock().now() >= deadline_) return;
        deadline_ = deadline;
        note_deadline();
    }
    void stop(Duration) override { is_stopped_ = true; }
    void pause(bool is_paused) override { is_paused_ = is_paused; }

private:
    void note_deadline() { start_->until = virtual_now_() + (deadline_ - shard_.clock().now()); }
    void note_end() {
        has_ended_ = true;
        start_->until = Instant::min();
    }
    void step() {
        const bool is_late = shard_.clock().now() >= deadline_;
        if (!is_paused_ && (is_late || is_stopped_ || count_ == last_)) {
            note_end();
            return handler_.on_ended(is_late ? port::Ending{.reason = "its deadline has passed"}
                                             : port::Ending{count_ == last_ ? 0 : kByTermination});
        }
        timer_.start(kProgramStep, [this] { step(); });
        if (is_paused_) return;
        if (count_ == 0) handler_.on_started({});
        handler_.on_output(false, Bytes::copy(std::to_string(++count_) + "\n"));
    }

    port::Shard& shard_;
    const std::function<Instant()> virtual_now_;
    const std::shared_ptr<StartBook::Start> start_;
    port::ChildHandler& handler_;
    const uint64_t last_;
    uint64_t count_ = 0;
    Instant deadline_;
    bool is_stopped_ = false, is_paused_ = false, has_ended_ = false;
    edge::Timer timer_{shard_};
};

class BookedLauncher final : public port::Launcher {
public:
    BookedLauncher(port::Shard& shard, std::shared_ptr<StartBook> book,
                   std::function<Instant()> virtual_now)
        : shard_(shard), book_(std::move(book)), virtual_now_(std::move(virtual_now)) {}

    Result<std::unique_ptr<port::Child>> launch(port::Launch launch,
                                                port::ChildHandler& handler) override {
        if (shard_.crashed()) return fail(Errc::Limit, "the node has crashed");
        std::map<std::string, std::string> told(launch.environment.begin(),
                                                launch.environment.end());
        const std::string who =
            told["JOB_NAME"] +
            (told.contains("JOB_TICK") ? " tick " + told["JOB_TICK"] : " copy " + told["JOB_COPY"]);
        auto& starts = book_->starts[who];
        if (!starts.empty() && !who.starts_with("kept"))
            book_->breaches.push_back(who + " has started twice");
        for (const auto& earlier : starts)
            if (earlier->until > virtual_now_())
                book_->breaches.push_back(who + " runs twice at the same time");
        starts.push_back(std::make_shared<StartBook::Start>());
        return std::make_unique<CountingProgram>(shard_, virtual_now_, starts.back(), launch,
                                                 handler);
    }

private:
    port::Shard& shard_;
    const std::shared_ptr<StartBook> book_;
    const std::function<Instant()> virtual_now_;
};

constexpr size_t kSinglesMost = 60, kKeptCopies = 3;

std::string counting(uint64_t last, job::Demand demand = {}) {
    return job::json_of(
        {.command = {"count", std::to_string(last)}, .demand = demand, .token = "t"});
}

}  // namespace

std::shared_ptr<port::Launcher> make_launcher(port::Shard& shard, std::shared_ptr<StartBook> book,
                                              std::function<Instant()> virtual_now) {
    return std::make_shared<BookedLauncher>(shard, std::move(book), std::move(virtual_now));
}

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
