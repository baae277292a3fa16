#include "sim/command.h"

#include <cinttypes>
#include <cstdio>
#include <optional>

#include "base/text.h"
#include "proto/cli/command.h"
#include "sim/mutants.h"
#include "sim/scenarios.h"
#include "sim/story.h"
#include "sim/sweep.h"
#include "sim/view.h"

namespace asterias::sim {
namespace {

constexpr int kPassed = 0, kFailed = 1, kUsage = 2;

struct Asked {
    SweepPlan plan;
    std::optional<uint64_t> seed;
    bool no_shrink = false, operations = false;
    bool trace = false, mutants = false, list = false, show = false;
    std::string mutant, view;
};

std::string footer(const std::string& program) {
    const std::string names = join_text(house_scenarios(), ", ", &HouseScenario::name);
    return "The command prints the medians of all seeds, the required minima, and how often each "
           "fault happened.\n"
           "For each seed that fails, it prints the command that replays it, and the shortest "
           "history that shows\n"
           "the error. For the first of them, it also prints the smallest scenario found that "
           "fails in this way.\n"
           "Built-in scenarios: " +
           names +
           ".\n"
           "Exit code 0: passed. 1: a seed failed, or a minimum was missed. 2: usage error.\n"
           "Examples:\n  " +
           program + " --scenario crash --seeds 20\n  " + program +
           " --scenario swarm --show > mine.txt; " + program + " --scenario mine.txt\n  " +
           program + " --seed 7 --trace\n  " + program + " --seed 7 --view run.html";
}

void declare(cli::Command& command, Asked& asked) {
    SweepPlan& plan = asked.plan;
    command.option("--scenario", plan.scenario, "Name of a built-in scenario, or a file")
        .shows_default();
    command.option("--list", asked.list,
                   "List the built-in scenarios, or the planted bugs with --mutants");
    command.option("--show", asked.show, "Print the text of the scenario");
    command.option("--seeds", plan.seeds, "Number of seeds to run")
        .range(uint64_t{1}, uint64_t{1} << 40)
        .shows_default();
    command.option("--from", plan.from, "First seed").shows_default();
    command.option("--seed", asked.seed, "Run only this seed").excluded = {"--seeds", "--from"};
    command.option("--jobs", plan.jobs, "Number of seeds that run at the same time")
        .range(1U, 256U)
        .shows_default();
    command.option("--trace", asked.trace, "Print what happens").needs("--seed");
    command
        .option("--operations", asked.operations,
                "With --trace, also print every operation, and every log line of the nodes")
        .needs("--trace");
    command.option("--no-shrink", asked.no_shrink,
                   "Do not search for a smaller scenario in which the first failing seed fails");
    command.option("--hash", plan.hashes, "Print a hash of each run");
    command.option("--twice", plan.twice, "Run each seed twice, and compare the hashes");
    command.option("--view", asked.view, "Write a page that replays the run")
        .type("FILE.html")
        .needs("--seed")
        .excluded = {"--trace", "--twice"};
    command.option(
        "--mutants", asked.mutants,
        "Plant each known bug in turn, which the checkers must catch (preset `mutants` only)");
    command.option("--mutant", asked.mutant,
                   "Plant this bug in the run, or try only this one with --mutants");
}

int list(bool mutants) {
    if (mutants) {
        list_mutants();
        return kPassed;
    }
    for (const HouseScenario& scenario : house_scenarios())
        std::printf("%-10s %s\n", std::string(scenario.name).c_str(), summary(scenario).c_str());
    return kPassed;
}

int wrong(const std::string& program, const std::string& text) {
    std::fprintf(stderr, "%s: %s\n", program.c_str(), text.c_str());
    return kUsage;
}

// One seed, here, told as it happens.
int tell(const Scenario& scenario, const SweepPlan& plan, bool operations) {
    Storyteller teller(
        [](std::string_view line) {
            std::printf("%.*s\n", static_cast<int>(line.size()), line.data());
        },
        operations);
    const SeedOutcome o = run_measured(scenario, plan.from, plan.twice,
                                       [&teller](std::string_view line) { teller.hear(line); });
    teller.end();
    const bool passed = o.stats.verdict == Verdict::Pass;
    std::printf("%s", o.profile.c_str());
    if (!passed) std::printf("\n%s", o.explanation.c_str());
    std::printf("%s: seed %" PRIu64 " of %s, hash %016" PRIx64 ", %" PRIu64 " operations, %" PRIu64
                " events, %.0f simulated s in %.2f CPU s\n",
                passed ? "passed" : "FAILED", plan.from, plan.scenario.c_str(), o.hash,
                o.stats.operations, o.events, o.stats.simulated_seconds, o.stats.cpu_seconds);
    return passed ? kPassed : kFailed;
}

int carry_out(Asked asked) {
    SweepPlan& plan = asked.plan;
    if (asked.list) return list(asked.mutants);
    if (asked.mutants) return hunt_mutants(asked.mutant, plan.jobs) ? kPassed : kFailed;
    if (!asked.mutant.empty() && !plant(asked.mutant)) return kUsage;
    const auto text = scenario_text(plan.scenario);
    if (!text) return wrong(plan.program, text.error().context);
    if (asked.show) {
        std::printf("%s", text->c_str());
        return kPassed;
    }
    const auto scenario = parse_scenario(plan.scenario, *text);
    if (!scenario) return wrong(plan.program, scenario.error().context);
    if (asked.seed) {
        plan.from = *asked.seed;
        plan.seeds = 1;
    }
    if (asked.no_shrink) plan.shrink_cpu_seconds = 0;
    if (!asked.view.empty()) {
        const auto passed = view_seed(*scenario, plan, asked.view);
        if (!passed) return wrong(plan.program, passed.error().context);
        return *passed ? kPassed : kFailed;
    }
    if (asked.trace) return tell(*scenario, plan, asked.operations);
    return run_sweep(plan, *scenario) ? kPassed : kFailed;
}

}  // namespace

int run_command(const std::string& program, const std::vector<std::string>& words) {
    cli::Command command(
        program,
        "Run simulated clusters under faults, and check what their clients see. The simulator "
        "runs the\ncode of the nodes in virtual time, with crashes, network cuts, lost messages, "
        "failing disks and\nwrong clocks.");
    Asked asked;
    asked.plan.program = program;
    declare(command, asked);
    command.footer = footer(program);
    const cli::Parsed parsed = cli::parse(command, words);
    if (parsed.outcome == cli::Parsed::Outcome::Run) return carry_out(std::move(asked));
    if (parsed.outcome == cli::Parsed::Outcome::Help) {
        std::fputs(parsed.text.c_str(), stdout);
        return kPassed;
    }
    std::fprintf(stderr, "%s\nRun with --help for more information.\n", parsed.text.c_str());
    return kUsage;
}

}  // namespace asterias::sim
