#include <gtest/gtest.h>

#include "tool/load/generator.h"
#include "tool/load/session.h"

namespace asterias::load {
namespace {

TEST(load, quantiles_are_within_the_width_of_a_bucket) {
    Histogram h;
    for (uint64_t i = 1; i <= 100'000; ++i)
        h.add(i * 1000);
    for (const double part : {0.5, 0.99, 0.999}) {
        const double exact = part * 100'000 * 1000;
        EXPECT_NEAR(static_cast<double>(h.quantile(part)), exact, exact * 0.017) << part;
    }
    EXPECT_EQ(h.quantile(1), h.max());
    EXPECT_EQ(Histogram().quantile(0.5), 0u);
}

TEST(load, a_session_counts_answers_that_are_not_as_promised) {
    const auto session = make_resp_session();
    std::string out;
    session->greet(out);
    EXPECT_EQ(out, "");
    session->ask({Operation::Set, "k", "v"}, out);
    session->ask({Operation::Get, "k", ""}, out);
    session->ask({Operation::Set, "k", "v"}, out);
    EXPECT_EQ(out.substr(0, out.find("*2")), "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1\r\nv\r\n");
    Finished finished;
    const Bytes input = Bytes::copy("+OK\r\n$-1\r\n-TRYAGAIN later\r\n+O");
    EXPECT_EQ(session->receive(input, out, finished), input.size() - 2);
    EXPECT_EQ(finished.done, 3u);
    EXPECT_EQ(finished.failed, (std::vector<uint32_t>{1, 2}));
    EXPECT_FALSE(finished.broken);
}

TEST(load, two_commands_of_one_operation_fail_together) {
    const auto session = make_resp_session();
    std::string out;
    session->ask({Operation::Set, "k", "v", 1500}, out);
    EXPECT_EQ(out, "*5\r\n$3\r\nSET\r\n$1\r\nk\r\n$1\r\nv\r\n$2\r\nPX\r\n$4\r\n1500\r\n");
    out.clear();
    session->ask({Operation::Count, "k", "", 1500}, out);
    EXPECT_EQ(out, "*2\r\n$4\r\nINCR\r\n$1\r\nk\r\n*3\r\n$6\r\nEXPIRE\r\n$1\r\nk\r\n$1\r\n2\r\n");
    session->ask({Operation::Prolong, "k", "", 1000}, out);
    session->ask({Operation::Prolong, "k", "", 1000}, out);
    Finished finished;
    session->receive(Bytes::copy("+OK\r\n:7\r\n:1\r\n$1\r\nv\r\n:0\r\n$1\r\nv\r\n"), out, finished);
    EXPECT_EQ(finished.done, 3u);
    EXPECT_EQ(finished.failed, std::vector<uint32_t>{2});
    session->receive(Bytes::copy(":1\r\n"), out, finished);
    EXPECT_EQ(finished.done, 4u);
}

TEST(load, the_answer_to_the_password_is_no_operation_and_a_refusal_ends_the_connection) {
    for (const bool right : {true, false}) {
        const auto session = make_resp_session({"ann", "secret"});
        std::string out;
        session->greet(out);
        EXPECT_EQ(out, "*3\r\n$4\r\nAUTH\r\n$3\r\nann\r\n$6\r\nsecret\r\n");
        session->ask({Operation::Get, "k", ""}, out);
        Finished finished;
        session->receive(Bytes::copy(right ? "+OK\r\n$1\r\nv\r\n" : "-WRONGPASS no\r\n"), out,
                         finished);
        EXPECT_EQ(finished.broken, !right);
        EXPECT_EQ(finished.done, right ? 1u : 0u);
        EXPECT_TRUE(finished.failed.empty());
    }
}

TEST(load, endpoints_that_are_none_are_refused) {
    for (const char* text : {"", ":6379", "127.0.0.1", "127.0.0.1:", "127.0.0.1:0",
                             "127.0.0.1:65536", "127.0.0.1:1x"}) {
        Options options;
        options.endpoints = {text};
        EXPECT_FALSE(Generator::make(options)) << text;
    }
}

}  // namespace
}  // namespace asterias::load
