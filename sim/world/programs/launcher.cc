#include "sim/world/programs/launcher.h"

#include "edge/shared/lifetime.h"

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

}  // namespace

std::shared_ptr<port::Launcher> make_launcher(port::Shard& shard, std::shared_ptr<StartBook> book,
                                              std::function<Instant()> virtual_now) {
    return std::make_shared<BookedLauncher>(shard, std::move(book), std::move(virtual_now));
}

}  // namespace asterias::sim
