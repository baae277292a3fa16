#include <gtest/gtest.h>

#include "sim/world/files/file_trial.h"

namespace asterias::sim {
namespace {

const FileLedger kFourWrites{.writes = {{"k", "first", seconds(1), seconds(2)},
                                        {"k", "second", seconds(3), seconds(5)},
                                        {"k", "doubtful", seconds(6)},
                                        {"k", "refused", seconds(6), {}, true}}};

bool may_find(const std::string& etag, int at_seconds) {
    FileLedger ledger = kFourWrites;
    ledger.reads.push_back({"k", etag, seconds(at_seconds), seconds(at_seconds)});
    return !ledger.judge({"first", "second"});
}

TEST(FileLedger, AReadFindsNothingStaleRefusedOrLater) {
    EXPECT_TRUE(may_find("", 1) && may_find("first", 4) && may_find("second", 4));
    EXPECT_TRUE(may_find("second", 9) && may_find("doubtful", 9));
    EXPECT_FALSE(may_find("", 3));
    EXPECT_FALSE(may_find("first", 6));
    EXPECT_FALSE(may_find("refused", 9));
    EXPECT_FALSE(may_find("doubtful", 4));
}

TEST(FileLedger, EachStoredUploadHasOneArrival) {
    EXPECT_FALSE(kFourWrites.judge({"first", "second", "doubtful"}));
    EXPECT_TRUE(kFourWrites.judge({"first"}));
    EXPECT_TRUE(kFourWrites.judge({"first", "second", "second"}));
    EXPECT_TRUE(kFourWrites.judge({"first", "second", "refused"}));
}

}  // namespace
}  // namespace asterias::sim
