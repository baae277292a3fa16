#include <gtest/gtest.h>

#include "proto/psync/psync_test_reading.h"

namespace asterias::psync {
namespace {

const std::string kHistory(40, 'a');
const std::string kFull = "\n+FULLRESYNC " + kHistory + " 100\r\n\n\n";

TEST(Psync, BothFormsOfASnapshotEndWhereTheWritesBeginHoweverTheyAreCut) {
    const std::string mark = std::string(39, '7') + "f",
                      snapshot = "REDIS\r\n" + mark.substr(0, 39);
    for (const std::string& framed :
         {"$46\r\n" + snapshot, "$EOF:" + mark + "\r\n" + snapshot + mark}) {
        const std::string sent =
            kFull + framed + "*1\r\n$4\r\nping\r\n*2\r\n$1\r\n\n\r\n$0\r\n\r\n";
        for (size_t piece_bytes = 1; piece_bytes <= sent.size(); ++piece_bytes) {
            const Reading reading = Reading::of(sent, piece_bytes);
            ASSERT_EQ(reading.snapshot, snapshot);
            ASSERT_EQ(reading.commands, (std::vector<Command>{{{"ping"}, 114}, {{"\n", ""}, 131}}));
        }
    }
}

TEST(Psync, AWordAboveTheLimitIsPassedOverAndCounted) {
    const std::string sent =
        "*3\r\n$7\r\npublish\r\n$100\r\n" + std::string(100, 'x') + "\r\n$1\r\ny\r\n";
    EXPECT_EQ(Reading::of("+CONTINUE\r\n" + sent, 9).commands,
              (std::vector<Command>{{{"publish", "", "y"}, sent.size(), false}}));
}

TEST(Psync, WhatRedisWouldNotSendIsAnError) {
    for (const std::string& sent : std::vector<std::string>{
             "HTTP/1.1 400\r\n", "+FULLRESYNC x 1\r\n", "+FULLRESYNC " + kHistory + " -1\r\n",
             kFull + "$EOF:short\r\n", kFull + "$0\r\n", std::string(5000, 'x'),
             "+CONTINUE\r\n*0\r\n", "+CONTINUE\r\n*1\r\n$1\r\nab\r\n",
             "+CONTINUE\r\n*1\r\n$18446744073709551615\r\n"})
        EXPECT_TRUE(Reading::of(sent, 64).is_damaged) << sent;
}

TEST(Psync, OnlyABusyRedisIsAskedAgain) {
    EXPECT_EQ(parse_answer("-LOADING the dataset")->kind, Answer::Kind::NotYet);
    EXPECT_EQ(parse_answer("-NOPERM no")->kind, Answer::Kind::Refused);
    EXPECT_EQ(parse_answer("+CONTINUE " + kHistory)->history, kHistory);
}

}  // namespace
}  // namespace asterias::psync
