#include "facet/all/calls_test_bench.h"
#include "facet/keys/operations.h"

namespace asterias::kv {
namespace {

class Expectations : public CallBench {};

TEST_F(Expectations, ATransactionThatChangesItsGuardTakesEffectOnce) {
    const std::vector<std::vector<std::string>> guarded = {
        {"INCR", "n"}, {"ASTERIAS.EXPECT", "guard", ""}, {"SET", "guard", "1"}};
    EXPECT_EQ(shown(transaction(guarded)), "[1, OK, OK]");
    EXPECT_EQ(transaction(guarded), Reply::error(kUnexpected));
    EXPECT_EQ(say({"GET", "n"}), "1");
}

TEST_F(Expectations, OnlyAnErrorBehindTheGuardUndoesTheTransaction) {
    call({"SET", "text", "a"});
    EXPECT_EQ(transaction({{"ASTERIAS.EXPECT", "text", "a"}, {"SADD", "s", "m"}, {"INCR", "text"}}),
              Reply::error(kNotInteger));
    EXPECT_EQ(last_writes(), 0u);
    EXPECT_EQ(transaction({{"INCR", "text"}, {"ASTERIAS.EXPECT", "text", "a"}}).items.size(), 2u);
}

}  // namespace
}  // namespace asterias::kv
