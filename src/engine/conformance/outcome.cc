#include <atomic>
#include <cinttypes>
#include <csignal>
#include <cstdio>
#include <cstdlib>

#include "engine/conformance/conformance.h"

namespace asterias::engine {
namespace {

// A CHECK, or an assertion of the library under an engine, ends the process before run_seeds() can
// tell the seed.
std::atomic<uint64_t> running_seed{0};
void name_the_seed(int) {
    std::fprintf(stderr, "aborted in seed %" PRIu64 "\n", running_seed.load());
}

constexpr std::pair<Seen, std::string_view> kSeenTexts[] = {
    {Seen::CrashAtDurable, "crash left durable(), newer writes lost"},
    {Seen::CrashInBetween, "crash left more than durable(), not all"},
    {Seen::CrashAtWritten, "crash left all, though not yet durable"},
    {Seen::CrashNothingToLose, "crash with all durable"},
    {Seen::InstallCarriedWrites, "install carried earlier writes over a crash"},
    {Seen::InstallCutBefore, "install cut: had not happened"},
    {Seen::InstallCutAfter, "install cut: had happened"},
    {Seen::StagedInSteps, "staged in pieces, with writes between"},
    {Seen::StagedRefused, "piece refused: no space"},
    {Seen::StagedLost, "crash with staged content"},
    {Seen::StagedThrownAway, "staged content thrown away"},
    {Seen::CleanReopen, "clean close and reopen"},
    {Seen::Stalled, "write refused: stalled"},
    {Seen::StallEnded, "stall ended"},
    {Seen::Full, "write refused: disk full"},
    {Seen::SpaceReturned, "space returned"},
    {Seen::FailedForGood, "background error"},
    {Seen::DamageReported, "damage reported by a read"},
    {Seen::DamageHarmless, "damage met by no read"},
    {Seen::OpenRefused, "damage reported by open"},
    {Seen::WouldBlock, "try_get would block"},
    {Seen::AsyncRead, "asynchronous read"},
    {Seen::Heads, "first bytes of some values"},
    {Seen::WarmRead, "read from memory after warm"},
    {Seen::SnapshotOutlivedChanges, "snapshot older than the state"},
    {Seen::RangeInMemory, "range read from memory"},
    {Seen::RangeWouldBlock, "try_scan would block"},
    {Seen::RangeDamaged, "damage reported by try_scan"},
    {Seen::Visited, "work done on a snapshot"},
    {Seen::ScanLimited, "scan stopped at its entries"},
    {Seen::ScanLimitedByBytes, "scan stopped at its bytes"},
};
static_assert(std::size(kSeenTexts) == static_cast<size_t>(Seen::Count_));

}  // namespace

std::string_view to_string(Seen seen) {
    for (const auto& [state, text] : kSeenTexts)
        if (state == seen) return text;
    return "?";
}

std::string Outcome::describe() const {
    std::string text =
        std::to_string(sequences) + " sequences, " + std::to_string(steps) + " steps\n";
    for (size_t i = 0; i < seen.size(); ++i) {
        std::string count = std::to_string(seen[i]);
        text += std::string(count.size() < 9 ? 9 - count.size() : 1, ' ') + count + "  " +
                std::string(to_string(static_cast<Seen>(i))) + "\n";
    }
    for (const auto& failure : failures)
        text += "FAILED " + failure + "\n";
    return text;
}

Outcome run_seeds(uint64_t first_seed, uint64_t sequences, const RunSequence& run) {
    Outcome outcome;
    std::signal(SIGABRT, name_the_seed);
    if (const char* text = std::getenv("CONFORMANCE_SEED"))
        first_seed = std::strtoull(text, nullptr, 10);
    for (uint64_t i = 0; i < sequences && outcome.failures.size() < 3; ++i) {
        const uint64_t seed = first_seed + i;
        running_seed = seed;
        ++outcome.sequences;
        std::string failure = run(seed, outcome);
        if (!failure.empty())
            outcome.failures.push_back("seed " + std::to_string(seed) + ": " + failure);
    }
    return outcome;
}

uint64_t sequences_asked_for(uint64_t otherwise) {
    const char* text = std::getenv("CONFORMANCE_SEQUENCES");
    return text ? std::strtoull(text, nullptr, 10) : otherwise;
}

}  // namespace asterias::engine
