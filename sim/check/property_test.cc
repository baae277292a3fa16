// The checkers against executions of a sequential model with random windows: legal ones are always
// accepted; altered ones agree with a brute-force judge that tries every order.
#include <algorithm>
#include <map>

#include <gtest/gtest.h>

#include "base/prng.h"
#include "sim/check/atomic.h"
#include "sim/check/linearizable.h"

namespace asterias::sim {
namespace {

struct Shape {
    size_t ops = 5, connections = 3, keys = 1, pipeline = 1;
    double unknown = 0.1, failed = 0.05;
    std::vector<OpKind> kinds = {OpKind::Get, OpKind::Get, OpKind::Set};
    bool unique_values = true;
    double expiry = 0.3;               // of each key that may, before each operation
    uint64_t think = 5, service = 20;  // longest pauses and service times
};

struct Entry {
    std::string value;
    bool expires = false;
};
using Store = std::map<std::string, Entry>;

Value look(const Store& store, const std::string& key) {
    const auto at = store.find(key);
    return at == store.end() ? Value() : Value(at->second.value);
}

// The commands once more, as plainly as possible: what they answer and do.
std::vector<Value> execute(Store& store, const Op& op) {
    const std::string& key = op.keys[0];
    switch (op.kind) {
        case OpKind::Get:
            return {look(store, key)};
        case OpKind::Set:
        case OpKind::SetPx:
            store[key] = {op.arguments[0], op.kind == OpKind::SetPx};
            return {};
        case OpKind::Del:
            return {std::to_string(store.erase(key))};
        case OpKind::SetNx:
            return {store.emplace(key, Entry{op.arguments[0]}).second ? "1" : "0"};
        case OpKind::Incr: {
            const std::string now = look(store, key).value_or("0");
            if (now.find_first_not_of("0123456789") != std::string::npos)
                return {std::string(kNotAnInteger)};
            store[key].value = std::to_string(std::stoll(now) + std::stoll(op.arguments[0]));
            return {store[key].value};
        }
        case OpKind::Wipe:
            for (const std::string& each : op.keys)
                store.erase(each);
            return {};
        case OpKind::MSet:
            for (size_t i = 0; i < op.keys.size(); ++i)
                store[op.keys[i]] = {op.arguments[i]};
            return {};
        case OpKind::MGet: {
            std::vector<Value> values;
            for (const std::string& k : op.keys)
                values.push_back(look(store, k));
            return values;
        }
        case OpKind::Push:
        case OpKind::Pop:
        case OpKind::Txn:
        case OpKind::Transfer:
            break;
    }
    return {};
}

Op random_op(Prng& prng, const Shape& shape, uint64_t number) {
    Op op;
    op.kind = shape.kinds[prng.below(shape.kinds.size())];
    const uint64_t key = prng.below(shape.keys);
    op.keys = {"k" + std::to_string(key)};
    const std::string value = std::to_string(shape.unique_values ? number + 1000 : prng.below(3));
    if (op.kind == OpKind::Set || op.kind == OpKind::SetNx) op.arguments = {value};
    if (op.kind == OpKind::SetPx) op.arguments = {value, "100"};
    if (op.kind == OpKind::Incr) op.arguments = {std::to_string(prng.between(1, 2))};
    if (op.kind == OpKind::MSet || op.kind == OpKind::MGet || op.kind == OpKind::Wipe) {
        op.keys.push_back("k" + std::to_string(key ^ 1));
        if (op.kind == OpKind::MSet) op.arguments = {value, value};
    }
    return op;
}

// A legal execution: every operation has an instant; the effects of a connection rise in the order
// sent; an unknown one may take effect late (before the next of its connection), or never.
History legal(Prng& prng, const Shape& shape) {
    struct Planned {
        int64_t effect;
        size_t op;
    };
    History history;
    std::vector<Planned> effects;
    const size_t each = (shape.ops + shape.connections - 1) / shape.connections;
    for (uint64_t connection = 1; connection <= shape.connections; ++connection) {
        int64_t invoked = 0, effect = 0, completed = 0;
        std::vector<int64_t> completions;
        for (uint64_t n = 0; n < each && history.size() < shape.ops; ++n) {
            Op op = random_op(prng, shape, history.size());
            invoked += static_cast<int64_t>(prng.between(1, shape.think));
            if (n >= shape.pipeline)
                invoked = std::max(invoked, completions[n - shape.pipeline] + 1);
            effect =
                std::max(effect, invoked) + static_cast<int64_t>(prng.below(shape.service)) + 1;
            completed =
                std::max(completed, effect) + static_cast<int64_t>(prng.below(shape.service));
            op.client = op.connection = connection;
            op.sequence = n + 1;
            op.invoked = Duration(invoked);
            op.completed = Duration(completed);
            op.outcome = prng.chance(shape.failed)    ? Outcome::Failed
                         : prng.chance(shape.unknown) ? Outcome::Unknown
                                                      : Outcome::Ok;
            if (op.outcome == Outcome::Unknown) {
                op.completed = prng.chance(0.5) ? kNever : Duration(invoked + 1);
                // Its sender does not wait for it, so its effect may come after its "reply".
                completed = std::max(completed, invoked + 1);
            }
            completions.push_back(completed);
            if (op.outcome == Outcome::Ok || (op.outcome == Outcome::Unknown && prng.chance(0.5)))
                effects.push_back({effect, history.size()});
            history.push_back(std::move(op));
        }
    }
    std::sort(effects.begin(), effects.end(), [](const Planned& a, const Planned& b) {
        return std::pair(a.effect, a.op) < std::pair(b.effect, b.op);
    });
    Store store;
    for (const Planned& planned : effects) {
        std::erase_if(store, [&](const auto& entry) {
            return entry.second.expires && prng.chance(shape.expiry);
        });
        std::vector<Value> results = execute(store, history[planned.op]);
        if (history[planned.op].outcome == Outcome::Ok) history[planned.op].results = results;
    }
    return history;
}

// Every order, by the definition. Only for very few operations.
class BruteForce {
public:
    BruteForce(const History& history, bool by_connection) : by_connection_(by_connection) {
        for (const Op& op : history)
            if (op.outcome != Outcome::Failed) ops_.push_back(op);
        used_.assign(ops_.size(), false);
    }
    bool explainable() { return extend({}); }

private:
    bool may_follow(size_t next) const {
        for (size_t i = 0; i < ops_.size(); ++i) {
            if (i == next) continue;
            const Op &other = ops_[i], &op = ops_[next];
            const bool same = by_connection_ && other.connection == op.connection;
            if (used_[i] && same && other.sequence > op.sequence) return false;
            if (used_[i] || other.outcome != Outcome::Ok) continue;
            if (other.completed < op.invoked) return false;
            if (same && other.sequence < op.sequence) return false;
        }
        return true;
    }
    bool extend(const Store& store) {
        bool all = true;
        for (size_t i = 0; i < ops_.size(); ++i)
            all = all && (used_[i] || ops_[i].outcome == Outcome::Unknown);
        if (all) return true;
        for (const auto& [key, entry] : store) {
            if (!entry.expires) continue;
            Store after = store;
            after.erase(key);
            if (extend(after)) return true;
        }
        for (size_t i = 0; i < ops_.size(); ++i) {
            if (used_[i] || !may_follow(i)) continue;
            Store after = store;
            const std::vector<Value> results = execute(after, ops_[i]);
            if (ops_[i].outcome == Outcome::Ok && results != ops_[i].results) continue;
            used_[i] = true;
            const bool found = extend(after);
            used_[i] = false;
            if (found) return true;
        }
        return false;
    }
    bool by_connection_;
    History ops_;
    std::vector<bool> used_;
};

// Alters one reply. False if there was none to alter.
bool mutate(Prng& prng, History& history) {
    std::vector<size_t> answered;
    for (size_t i = 0; i < history.size(); ++i)
        if (!history[i].results.empty()) answered.push_back(i);
    if (answered.empty()) return false;
    Op& op = history[answered[prng.below(answered.size())]];
    Value& result = op.results[prng.below(op.results.size())];
    const Value before = result;
    if (op.kind == OpKind::Del || op.kind == OpKind::SetNx) {
        result = *result == "0" ? "1" : "0";
    } else if (op.kind == OpKind::Incr) {
        result = std::to_string(prng.between(1, 9));
    } else {  // something that some write of the history could have left there
        std::vector<Value> values = {std::nullopt};
        for (const Op& other : history)
            if (!other.arguments.empty()) values.push_back(other.arguments[0]);
        result = values[prng.below(values.size())];
    }
    return result != before;
}

const std::vector<std::vector<OpKind>> kMixes = {
    {OpKind::Get, OpKind::Get, OpKind::Set},
    {OpKind::Get, OpKind::Incr},
    {OpKind::Get, OpKind::Set, OpKind::Del, OpKind::SetNx},
    {OpKind::Get, OpKind::Set, OpKind::Del, OpKind::SetNx, OpKind::Incr},
    {OpKind::MSet, OpKind::MGet, OpKind::Get},
    {OpKind::MGet, OpKind::Set, OpKind::SetNx, OpKind::Del, OpKind::Wipe},
    {OpKind::Get, OpKind::SetPx, OpKind::MSet, OpKind::Wipe},
    {OpKind::Get, OpKind::Get, OpKind::Set, OpKind::SetPx},
    {OpKind::Get, OpKind::SetPx, OpKind::Incr},
    {OpKind::Get, OpKind::Set, OpKind::SetPx, OpKind::Del, OpKind::SetNx, OpKind::Incr},
    {OpKind::Get, OpKind::SetPx, OpKind::MSet, OpKind::MGet},
    {OpKind::Get, OpKind::Set, OpKind::MSet, OpKind::MGet, OpKind::Del, OpKind::SetNx,
     OpKind::Incr},
};

Shape random_shape(Prng& prng, size_t ops) {
    Shape shape;
    shape.ops = ops;
    shape.connections = prng.between(1, 4);
    shape.keys = prng.chance(0.5) ? 2 : 4;
    shape.pipeline = prng.between(1, 4);
    shape.unknown = prng.chance(0.5) ? 0.3 : 0.05;
    shape.kinds = kMixes[prng.below(kMixes.size())];
    shape.unique_values = prng.chance(0.6);
    return shape;
}

// A search that reaches its bound says so; that is rare even where many operations of unknown fate
// write the same two keys.
TEST(Property, LegalExecutionsAreNeverRefusedAndHardlyEverUndecided) {
    Prng prng(1);
    int undecided = 0;
    for (int round = 0; round < 600; ++round) {
        const Shape shape = random_shape(prng, prng.between(5, 120));
        const History history = legal(prng, shape);
        for (const CheckReport& report : {check_linearizable(history), check_order(history)}) {
            ASSERT_NE(report.verdict(), Verdict::Violation) << print(history);
            undecided += report.verdict() == Verdict::Undecided;
        }
        ASSERT_TRUE(check_pairs(history).findings.empty()) << print(history);
        for (const Finding& finding : check_counters(history).findings)
            ASSERT_EQ(finding.verdict, Verdict::Undecided) << finding.text << print(history);
    }
    EXPECT_LE(undecided, 6);
    RecordProperty("undecided_of_1200", undecided);
}

// Within one part the order check is exact; between parts it may miss a breach, but not many of
// those that only order forbids and that values with one writer can show.
TEST(Property, SmallHistoriesAgreeWithTryingEveryOrder) {
    Prng prng(2);
    size_t mutated = 0, illegal = 0, order_illegal = 0, between = 0, missed = 0;
    for (int round = 0; round < 20000; ++round) {
        Shape shape = random_shape(prng, prng.between(3, 7));
        shape.keys = 2;
        History history = legal(prng, shape);
        if (!mutate(prng, history)) continue;
        ++mutated;
        const bool linearizable = BruteForce(history, false).explainable();
        illegal += !linearizable;
        ASSERT_EQ(check_linearizable(history).verdict(),
                  linearizable ? Verdict::Pass : Verdict::Violation)
            << print(history);
        const bool ordered = BruteForce(history, true).explainable();
        order_illegal += !ordered;
        const Verdict order = check_order(history).verdict();
        const bool one_part = parts_of(history).size() == 1;
        if (ordered || one_part) {
            ASSERT_EQ(order, ordered ? Verdict::Pass : Verdict::Violation) << print(history);
        } else if (linearizable && shape.unique_values) {
            ++between;
            missed += order == Verdict::Pass;
        }
    }
    // One altered reply is usually one that no order explains, or the checkers see little.
    EXPECT_GT(mutated, 10000u);
    EXPECT_GT(illegal * 10, mutated * 5);
    EXPECT_GT(between, 50u);
    EXPECT_LT(missed * 10, between);
    RecordProperty("mutated", static_cast<int>(mutated));
    RecordProperty("not_linearizable", static_cast<int>(illegal));
    RecordProperty("not_in_order", static_cast<int>(order_illegal));
    RecordProperty("only_order_between_parts", static_cast<int>(between));
    RecordProperty("of_these_missed", static_cast<int>(missed));
}

Shape large() {
    Shape shape;
    shape.ops = 5000;
    shape.connections = 16;
    shape.keys = 50;
    shape.pipeline = 4;
    shape.unknown = 0.02;
    return shape;
}

TEST(Property, MostSingleMutationsOfALargeHistoryAreRejected) {
    Prng prng(3);
    size_t rejected = 0, mutated = 0;
    for (int round = 0; round < 100; ++round) {
        Shape shape = large();
        shape.ops = 1000;
        shape.keys = 10;
        History history = legal(prng, shape);
        if (!mutate(prng, history)) continue;
        ++mutated;
        rejected +=
            check_linearizable(history, {.shrink_effort_max = 0}).verdict() == Verdict::Violation;
    }
    EXPECT_GT(rejected * 100, mutated * 90) << rejected << " of " << mutated;
    RecordProperty("mutated", static_cast<int>(mutated));
    RecordProperty("rejected", static_cast<int>(rejected));
}

void expect_little_effort(const Shape& shape, Prng& prng) {
    const History history = legal(prng, shape);
    for (const CheckReport& report : {check_linearizable(history), check_order(history)}) {
        ASSERT_EQ(report.verdict(), Verdict::Pass) << report.print();
        EXPECT_LT(report.steps, 20 * history.size()) << to_string(shape.kinds.back()) << " service "
                                                     << shape.service << " keys " << shape.keys;
    }
}

// Effort instead of time: steps stay near one per operation, whatever the machine.
TEST(Effort, StepsStayNearTheNumberOfOperations) {
    Prng prng(4);
    for (const auto& kinds : kMixes) {
        for (const uint64_t service : {20u, 400u}) {
            Shape shape = large();
            shape.kinds = kinds;
            shape.service = service;
            expect_little_effort(shape, prng);
        }
    }
}

TEST(Effort, HotRegistersAndCountersWithManyUnknownsStayCheapToo) {
    Prng prng(6);
    for (const auto& kinds : {kMixes[0], kMixes[1]}) {
        Shape shape = large();
        shape.kinds = kinds;
        shape.keys = 4;
        shape.connections = 64;
        shape.pipeline = 8;
        shape.unknown = 0.2;
        shape.service = 600;
        expect_little_effort(shape, prng);
    }
}

TEST(Effort, AViolationAmongThousandsOfOperationsShrinksToAFew) {
    Prng prng(5);
    History history = legal(prng, large());
    std::sort(history.begin(), history.end(),
              [](const Op& a, const Op& b) { return a.completed < b.completed; });
    for (Op& op : history)  // a read of long ago
        if (op.kind == OpKind::Get && op.outcome == Outcome::Ok && op.results[0] &&
            op.invoked.count() > 100) {
            op.results[0] = std::nullopt;
            break;
        }
    const CheckReport report = check_linearizable(history);
    ASSERT_EQ(report.verdict(), Verdict::Violation);
    EXPECT_LE(report.findings[0].trace.size(), 4u) << report.print();
    const CheckReport order = check_order(history);
    ASSERT_EQ(order.verdict(), Verdict::Violation);
    EXPECT_LE(order.findings[0].trace.size(), 4u) << order.print();
}

}  // namespace
}  // namespace asterias::sim
