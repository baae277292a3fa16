#include "service/node/shard/journals.h"

#include <gtest/gtest.h>

#include "runtime/sim/disk.h"
#include "runtime/sim/tiny_shard.h"

namespace asterias::node::journals_test {
namespace {

constexpr GroupId kGroup{7};

struct SilentSink final : LogSink {
    void write(LogLevel, std::string_view, std::string) override {}
    bool enabled(LogLevel) const override { return false; }
};

journal::RecoveredGroup sample_log() {
    journal::RecoveredGroup log{.vote = {Term(3), ReplicaId(1), ReplicaId(2)},
                                .purged_through = LogIndex(10),
                                .purged_term = Term(2)};
    for (uint64_t index = 11; index <= 16; ++index)
        log.entries.push_back(wire::make_entry(kGroup, Term(3), LogIndex(index),
                                               wire::EntryKind::Effects,
                                               Bytes::copy(std::string(400'000, 'x'))));
    return log;
}

// One start of a node, which ends as if the node were killed.
struct Start {
    Start(sim::DiskImage& image, Prng& prng)
        : shard(prng.next()), disk(image, shard, faults, prng.split()) {
        shard.use(disk);
        options.directory = "data";
        options.journal_segment_bytes = uint64_t{4} * 1024 * 1024;
        identity.founding.cluster = ClusterId(1);
        identity.node = NodeId(1);
        logs = sim::run(shard, journals.open()).value().value();
    }
    Start(const Start&) = delete;
    ~Start() { shard.set_crashed(); }

    sim::DiskFaults faults;
    sim::TinyShard shard;
    sim::SimDisk disk;
    Options options;
    Identity identity;
    Registry registry;
    SilentSink sink;
    Journals journals{{shard, options, identity, registry, Log(sink, "test")},
                      [](JournalKind, journal::BatchId) {}};
    Logs logs;
    port::Scope scope{shard};
};

port::Task<bool> store(Start& start, const journal::RecoveredGroup& log) {
    OpenJournal& journal = start.journals.of(kGroup);
    if (!co_await journal.write_log(kGroup, log, *journal)) co_return false;
    co_await journal.synced();
    co_await start.disk.sync_directory("data");
    co_return (co_await start.disk.sync_directory(".")).has_value();
}

port::Task<> move(Start& start, bool& is_done) {
    co_await start.journals.use_bulk(kGroup, &start.logs[kGroup]);
    is_done = true;
}

void expect_sample(Start& start) {
    journal::RecoveredGroup found = start.logs[kGroup];
    EXPECT_FALSE(found.unloaded.empty());
    ASSERT_TRUE(
        sim::run(start.shard, journal::load(*start.journals.of(kGroup), kGroup, found, {})));
    const journal::RecoveredGroup wanted = sample_log();
    EXPECT_EQ(found.vote, wanted.vote);
    EXPECT_EQ(found.purged_through, wanted.purged_through);
    EXPECT_EQ(found.purged_term, wanted.purged_term);
    EXPECT_TRUE(found.entries == wanted.entries);
}

TEST(Journals, ALogMovesWholeOrNotAtAllWhereverThePowerFails) {
    Prng prng(1);
    sim::DiskImage image;
    ASSERT_TRUE([&] {
        Start first(image, prng);
        return sim::run(first.shard, store(first, sample_log())).value();
    }());
    int interrupted = 0;
    for (int steps = 0;; ++steps, ++interrupted) {
        image.crash(prng);
        Start start(image, prng);
        expect_sample(start);
        if (start.journals.kind_of(kGroup) == JournalKind::Bulk) break;
        bool is_done = false;
        start.scope.spawn("move", move(start, is_done));
        start.shard.touch();
        for (int step = 0; step < steps && !is_done; ++step)
            start.shard.step();
    }
    EXPECT_GT(interrupted, 2);

    image.crash(prng);
    Start start(image, prng);
    const auto files = sim::run(start.shard, start.disk.list("data/journal-0-bulk")).value();
    for (const std::string& file : files.value())
        ASSERT_TRUE(sim::run(start.shard, start.disk.remove("data/journal-0-bulk/" + file)));
    image.kill();
    EXPECT_FALSE(Start(image, prng).logs[kGroup].vote.self) << "no old vote hides the loss";
}

}  // namespace
}  // namespace asterias::node::journals_test
