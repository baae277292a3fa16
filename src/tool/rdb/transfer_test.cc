// The files that import and export keep for themselves.
#include <set>
#include <unistd.h>

#include <gtest/gtest.h>

#include "base/prng.h"
#include "tool/rdb/export.h"
#include "tool/transfer/transfer_report.h"

namespace asterias::app {
namespace {

TEST(SortedNames, OverlappingRunsGiveEachNameOnceInOrder) {
    SortedNames names(TransferFile::temporary(testing::TempDir() + "names").value());
    Prng prng(1);
    std::set<KeyName> wanted;
    for (int i = 0; i < 500; ++i) {
        const KeyName name{prng.below(2), std::to_string(prng.below(200)).substr(1)};
        wanted.insert(name);
        ASSERT_TRUE(names.add(name));
    }
    for (const KeyName& name : wanted)
        EXPECT_TRUE(names.next().value() == name) << name.key;
    EXPECT_FALSE(names.next().value());
}

TEST(Ledger, ResumingForgetsWhatFollowsTheLastWholeCheckpoint) {
    const std::string path = testing::TempDir() + "ledger-" + std::to_string(::getpid());
    const auto open = [&path] { return TransferFile::to_write(path).value(); };
    {
        Ledger ledger(open(), "job");
        for (const char* step : {"first", "second"}) {
            ASSERT_TRUE(ledger.add({3, step, "why"}));
            ASSERT_TRUE(ledger.checkpoint(wire::Writer().bytes(step)));
        }
        EXPECT_FALSE(TransferFile::to_write(path)) << "it is locked";
    }
    const uint64_t size = open().size();
    ASSERT_TRUE(open().truncate(size - 1));
    EXPECT_FALSE(Ledger(open(), "another job").begin(true));
    Ledger ledger(open(), "job");
    ledger.remove();
    EXPECT_EQ(ledger.begin(true).value().value().bytes().view(), "first");
    EXPECT_EQ(ledger.problems(), 1u);
    std::string listed;
    ASSERT_TRUE(ledger.for_each([&](const Problem& problem) { listed += problem.key; }));
    EXPECT_EQ(listed, "first");
}

}  // namespace
}  // namespace asterias::app
