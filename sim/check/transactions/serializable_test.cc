#include "sim/check/transactions/serializable.h"

#include <algorithm>
#include <map>
#include <numeric>

#include <gtest/gtest.h>

#include "base/prng.h"
#include "sim/check/checks.h"

namespace asterias::sim {
namespace serializable_test {

// Each line is an operation without its client and connection. Returns the report's first line.
std::string judged(const std::vector<std::string>& lines) {
    std::string text;
    for (const std::string& line : lines)
        text += "c1 n0.0 " + line + "\n";
    const auto history = parse_history(text);
    if (!history) return history.error().describe();
    EXPECT_EQ(parse_history(print(*history)).value(), *history);
    const std::string report =
        run_checks(*history, {"linearizable", "atomic", "serializable", "bank"}).print();
    return report.substr(0, report.find('\n'));
}

// The name with which a violation begins, or else the whole line.
std::string anomaly(const std::vector<std::string>& lines) {
    constexpr std::string_view kHead = "VIOLATION of serializable: ";
    std::string line = judged(lines);
    if (!line.starts_with(kHead)) return line;
    return line.substr(kHead.size(), line.find(':', kHead.size()) - kHead.size());
}

TEST(Serializable, OverlappingTransactionsMayTakeEitherOrder) {
    EXPECT_EQ(judged({"0..9 txn x=a y x -> 2 b \"b a\"", "1..8 txn x y=b x=b -> nil 1 1",
                      "10..11 txn x y -> \"b a\" b"}),
              "pass");
}

TEST(Serializable, AnUnknownTransactionMayTakeEffectLateOrNever) {
    EXPECT_EQ(judged({"0..1 txn x=a y=a -> unknown", "0..- txn x=b -> unknown",
                      "2..3 txn x y -> nil nil", "4..5 txn x=c -> 1", "6..7 txn x y -> \"c a\" a"}),
              "pass");
}

TEST(Serializable, TheAttemptsOfARequestAreOneTransaction) {
    const std::string first = "r1 0..1 txn x=a -> unknown";
    EXPECT_EQ(judged({first, "r1 2..3 txn x=a -> 1", "4..5 txn x -> a"}), "pass");
    EXPECT_EQ(anomaly({first, "r1 2..3 txn x=a -> 2", "4..5 txn x -> \"a a\""}), "duplicate");
}

TEST(Serializable, FindsWhatNoListMayHold) {
    EXPECT_EQ(anomaly({"0..1 txn x=a -> failed", "2..3 txn x -> a"}), "aborted read (G1a)");
    EXPECT_EQ(anomaly({"0..1 txn y=a -> 1", "2..3 txn x y -> a a"}), "foreign value");
    EXPECT_EQ(anomaly({"0..9 txn x=a x=b -> 1 2", "1..2 txn x -> a", "10..11 txn x -> \"a b\""}),
              "intermediate read (G1b)");
    EXPECT_EQ(
        anomaly({"0..9 txn x=a -> 1", "0..9 txn x=ab -> 1", "1..2 txn x -> a", "3..4 txn x -> ab"}),
        "incompatible orders");
}

TEST(Serializable, FindsALostAppendAndHalfOfAnUnknownTransaction) {
    EXPECT_EQ(anomaly({"0..1 txn x=a -> 1", "2..3 txn x -> nil"}), "lost append");
    EXPECT_EQ(anomaly({"0..- txn x=a y=a -> unknown", "2..3 txn x -> a", "4..5 txn y -> nil"}),
              "lost append");
}

TEST(Serializable, FindsATransactionThatContradictsItself) {
    EXPECT_EQ(anomaly({"0..1 txn x=a x -> 1 nil", "2..3 txn x -> a"}), "internal");
    EXPECT_EQ(anomaly({"0..1 txn x x=a -> a 1", "2..3 txn x -> a"}), "internal");
    EXPECT_EQ(anomaly({"0..1 txn x=a -> 1", "0..1 txn x=b -> 1", "2..3 txn x -> \"a b\""}),
              "wrong length");
}

TEST(Serializable, NamesEachKindOfCycle) {
    const std::string end = "10..11 txn x y -> a b";
    EXPECT_EQ(anomaly({"0..9 txn x=a y=a -> 1 2", "0..9 txn x=b y=b -> 2 1",
                       "10..11 txn x y -> \"a b\" \"b a\""}),
              "cycle (G0)");
    EXPECT_EQ(anomaly({"0..9 txn x=a y -> 1 b", "0..9 txn y=b x -> 1 a", end}), "cycle (G1c)");
    EXPECT_EQ(anomaly({"0..9 txn x=a y=b -> 1 1", "0..9 txn x y -> a nil", end}),
              "cycle (G-single)");
    EXPECT_EQ(anomaly({"0..9 txn y x=a -> nil 1", "0..9 txn x y=b -> nil 1", end}), "cycle (G2)");
    // A long fork: two readers see two appends in opposite orders.
    EXPECT_EQ(anomaly({"0..9 txn x=a -> 1", "0..9 txn y=b -> 1", "0..9 txn x y -> a nil",
                       "0..9 txn x y -> nil b", end}),
              "cycle (G2)");
}

TEST(Serializable, FindsWhatIsSerializableOnlyAgainstRealTime) {
    EXPECT_EQ(anomaly({"0..1 txn x=a -> 1", "2..3 txn x -> nil", "4..5 txn x -> a"}),
              "cycle (G-single-realtime)");
    EXPECT_EQ(anomaly({"0..1 txn x=a -> 2", "2..3 txn x=b -> 1", "4..5 txn x -> \"b a\""}),
              "cycle (G0-realtime)");
    EXPECT_EQ(anomaly({"0..1 txn x -> a", "2..3 txn x=a -> 1"}), "cycle (G1c-realtime)");
    // The reader sees the later of two appends to different lists, and not the earlier.
    EXPECT_EQ(anomaly({"1..2 txn x=a -> 1", "3..4 txn y=b -> 1", "0..9 txn x y -> nil b",
                       "10..11 txn x y -> a b"}),
              "cycle (G-single-realtime)");
}

TEST(Serializable, IsUndecidedWithoutAFinalRead) {
    EXPECT_EQ(judged({"0..1 txn x -> nil", "2..3 txn x=a -> 1"}),
              "undecided of serializable: x has no final read.");
}

using Lists = std::map<std::string, std::vector<std::string>>;

std::vector<Value> execute(const Op& op, Lists& lists) {
    std::vector<Value> results;
    for (size_t i = 0; i < op.keys.size(); ++i) {
        std::vector<std::string>& list = lists[op.keys[i]];
        Value& result = results.emplace_back();
        if (!op.arguments[i].empty()) {
            list.push_back(op.arguments[i]);
            result = std::to_string(list.size());
            continue;
        }
        for (const std::string& value : list)
            result = result ? *result + " " + value : value;
    }
    return results;
}

bool has_strict_order(const History& history) {
    std::vector<size_t> order(history.size());
    std::iota(order.begin(), order.end(), 0);
    do {
        Lists lists;
        Duration begun{0};
        if (std::ranges::all_of(order, [&](size_t i) {
                begun = std::max(begun, history[i].invoked);
                return history[i].completed >= begun &&
                       execute(history[i], lists) == history[i].results;
            }))
            return true;
    } while (std::ranges::next_permutation(order).found);
    return false;
}

// Some transactions read an old state, and some are dated wrongly. The last one reads all.
History sloppy_history(Prng& prng) {
    History history;
    std::vector<Lists> states(1);
    for (int64_t i = 0; i < 4; ++i) {
        Op op{.kind = OpKind::Txn, .outcome = Outcome::Ok};
        op.invoked = Duration(2 * i + static_cast<int64_t>(prng.below(7)));
        op.completed = op.invoked + Duration(static_cast<int64_t>(prng.below(7)));
        for (uint64_t step = prng.between(1, 3); step > 0; --step) {
            op.keys.emplace_back(prng.chance(0.5) ? "x" : "y");
            op.arguments.push_back(prng.chance(0.5) ? "" : std::to_string(10 * i + step));
        }
        Lists old = states[prng.below(states.size())];
        states.push_back(Lists(states.back()));
        op.results = execute(op, states.back());
        if (prng.chance(0.3)) {
            const size_t step = prng.below(op.keys.size());
            op.results[step] = execute(op, old)[step];
        }
        history.push_back(std::move(op));
    }
    Op last{.kind = OpKind::Txn, .keys = {"x", "y"}, .arguments = {"", ""}, .outcome = Outcome::Ok};
    last.invoked = last.completed = Duration(100);
    last.results = execute(last, states.back());
    history.push_back(std::move(last));
    return history;
}

TEST(Serializable, AgreesWithAJudgeThatTriesEveryOrder) {
    Prng prng(1);
    size_t illegal = 0;
    for (int i = 0; i < 2000; ++i) {
        const History history = sloppy_history(prng);
        const bool is_legal = has_strict_order(history);
        illegal += !is_legal;
        ASSERT_EQ(check_serializable(history).verdict(),
                  is_legal ? Verdict::Pass : Verdict::Violation)
            << print(history);
    }
    EXPECT_GT(illegal, 300u);
    EXPECT_LT(illegal, 1700u);
}

TEST(Bank, ATransferIsSeenWholeOrNotAtAll) {
    const std::string transfer = "0..9 transfer a=-5 b=5 -> 1", end = "10..11 mget a b -> -5 5";
    EXPECT_EQ(judged({transfer, "1..2 mget a b -> nil nil", "3..4 mget a b -> -5 5", end}), "pass");
    EXPECT_EQ(judged({transfer, "1..2 mget a b -> -5 nil", end}),
              "VIOLATION of bank: the accounts add up to -5, and not to 0.");
}

TEST(Bank, ATransferCountsAsItsAnswerSays) {
    const auto with = [](const std::string& outcome, const std::string& balances) {
        return judged({"0..1 transfer a=-5 b=5 -> " + outcome, "2..3 mget a b -> " + balances});
    };
    EXPECT_EQ(with("unknown", "-5 5"), "pass");
    EXPECT_EQ(with("unknown", "nil nil"), "pass");
    const std::string head = "VIOLATION of bank: a holds ";
    EXPECT_EQ(with("1", "0 0"), head + "0, but its transfers allow only -5 to -5.");
    EXPECT_EQ(with("unknown", "-10 10"), head + "-10, but its transfers allow only -5 to 0.");
    for (const std::string refusal : {"0", "failed"})
        EXPECT_EQ(with(refusal, "-5 5"), head + "-5, but its transfers allow only 0 to 0.");
    EXPECT_EQ(judged({"0..1 transfer a=-5 b=5 -> 1", "2..3 get a -> -5"}),
              "undecided of final: no read after the last write of b.");
}

}  // namespace serializable_test
}  // namespace asterias::sim
