#include "sim/view.h"

#include <cinttypes>
#include <cstdio>

#include "sim/replay/page.h"
#include "sim/story.h"
#include "sim/world/run.h"

namespace asterias::sim {
namespace {

// The moment at which a frame arrives is known; it is drawn for this long.
constexpr Duration kDrawnFlight = milliseconds(2);

std::string_view name_of(rpc::FrameType type) {
    constexpr std::string_view kNames[] = {
        "hello",      "raft",  "forward",  "forward reply",  "call",
        "call reply", "alive", "snapshot", "snapshot reply", "pubsub"};
    const size_t index = static_cast<size_t>(type) - 1;
    return index < std::size(kNames) ? kNames[index] : "frame";
}

// Turns the lines of a story into faults, notes and the states of nodes.
class Scribe {
public:
    Scribe(replay::Recording& recording, size_t nodes) : recording_(recording), up_(nodes + 1) {}

    void read(const std::string& line) {
        double time = 0;
        int begin = 0;
        if (std::sscanf(line.c_str(), "%lf %n", &time, &begin) != 1) return;
        const auto at = std::chrono::round<milliseconds>(std::chrono::duration<double>(time));
        const std::string text = line.substr(begin);
        if (text.starts_with("fault: ") || text.starts_with("BREACH"))
            return recording_.fault(at, text);
        recording_.note(at, text);
        size_t node = 0;
        if (std::sscanf(text.c_str(), "n%zu %n", &node, &begin) == 1 && node < up_.size())
            update(at, node, text.substr(begin));
    }

private:
    void update(Duration at, size_t node, const std::string& event) {
        if (event == "starts") up_[node] = true;
        if (event.starts_with("leads ")) leaders_[event.substr(0, event.find(" in term"))] = node;
        if (event.starts_with("is down")) {
            up_[node] = false;
            std::erase_if(leaders_, [node](const auto& each) { return each.second == node; });
        }
        for (size_t each = 1; each < up_.size(); ++each) {
            const bool leads = std::ranges::any_of(
                leaders_, [each](const auto& group) { return group.second == each; });
            recording_.state(at, each, !up_[each] ? "down" : leads ? "leads a group" : "up");
        }
    }

    replay::Recording& recording_;
    std::vector<bool> up_;
    std::map<std::string, size_t> leaders_;  // the last one elected, for each group
};

}  // namespace

Result<bool> view_seed(const Scenario& scenario, const SweepPlan& plan, const std::string& path) {
    TRY(replay::check_page_path(path));
    const uint64_t seed = plan.from;
    const std::string title = "seed " + std::to_string(seed) + " of " + plan.scenario;
    const size_t nodes = draw(scenario, seed).nodes();
    replay::Recording recording(title, nodes);
    Scribe scribe(recording, nodes);
    Storyteller teller([&](std::string_view line) { scribe.read(std::string(line)); }, false);
    RunOptions options;
    options.story = [&](std::string_view line) { teller.hear(line); };
    options.frames = [&](const SeenFrame& frame) {
        recording.message({frame.at, frame.at + kDrawnFlight, frame.from + 1, frame.to + 1,
                           name_of(frame.type), frame.dropped});
    };
    const RunResult result = run_seed(scenario, seed, options);
    teller.end();

    const bool passed = result.stats.verdict == Verdict::Pass;
    const std::string verdict = passed ? "passed: the checkers accept all " +
                                             std::to_string(result.stats.operations) + " operations"
                                       : "FAILED: " + result.stats.failure;
    recording.verdict(passed, verdict);
    TRY(replay::save_page(
        path, {"asterias sim: " + title, result.profile + result.explanation, {&recording, 1}}));
    std::printf("%s%s; %s, hash %016" PRIx64 "\n", result.explanation.c_str(), verdict.c_str(),
                title.c_str(), result.hash);
    return passed;
}

}  // namespace asterias::sim
