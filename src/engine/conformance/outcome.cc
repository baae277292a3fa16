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

}  // namespace

std::string_view to_string(Seen seen) {
    switch (seen) {
        case Seen::CrashAtDurable:
            return "crash left durable(), newer writes lost";
        case Seen::CrashInBetween:
            return "crash left more than durable(), not all";
        case Seen::CrashAtWritten:
            return "crash left all, though not yet durable";
        case Seen::CrashNothingToLose:
            return "crash with all durable";
        case Seen::InstallCarriedWrites:
            return "install carried earlier writes over a crash";
        case Seen::InstallCutBefore:
            return "install cut: had not happened";
        case Seen::InstallCutAfter:
            return "install cut: had happened";
        case Seen::StagedInSteps:
            return "staged in pieces, with writes between";
        case Seen::StagedRefused:
            return "piece refused: no space";
        case Seen::StagedLost:
            return "crash with staged content";
        case Seen::StagedThrownAway:
            return "staged content thrown away";
        case Seen::CleanReopen:
            return "clean close and reopen";
        case Seen::Stalled:
            return "write refused: stalled";
        case Seen::StallEnded:
            return "stall ended";
        case Seen::Full:
            return "write refused: disk full";
        case Seen::SpaceReturned:
            return "space returned";
        case Seen::FailedForGood:
            return "background error";
        case Seen::DamageReported:
            return "damage reported by a read";
        case Seen::DamageHarmless:
            return "damage met by no read";
        case Seen::OpenRefused:
            return "damage reported by open";
        case Seen::WouldBlock:
            return "try_get would block";
        case Seen::AsyncRead:
            return "asynchronous read";
        case Seen::Heads:
            return "first bytes of some values";
        case Seen::WarmRead:
            return "read from memory after warm";
        case Seen::SnapshotOutlivedChanges:
            return "snapshot older than the state";
        case Seen::RangeInMemory:
            return "range read from memory";
        case Seen::RangeWouldBlock:
            return "try_scan would block";
        case Seen::RangeDamaged:
            return "damage reported by try_scan";
        case Seen::Visited:
            return "work done on a snapshot";
        case Seen::ScanLimited:
            return "scan stopped at its entries";
        case Seen::ScanLimitedByBytes:
            return "scan stopped at its bytes";
        case Seen::Count_:
            break;
    }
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
