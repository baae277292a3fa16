#include "sim/check/checks.h"

#include <algorithm>
#include <array>

#include "base/check.h"
#include "sim/check/atomic.h"
#include "sim/check/linearizable.h"
#include "sim/check/queues.h"
#include "sim/check/transactions/bank.h"
#include "sim/check/transactions/serializable.h"

namespace asterias::sim {

namespace {
constexpr std::array<std::string_view, 6> kNames = {"linearizable", "order",        "atomic",
                                                    "queues",       "serializable", "bank"};
// The most keys that a search can hold together.
constexpr size_t kTogether = 8;

// Operations on more keys are judged key by key, which is weaker.
History key_by_key(const History& history) {
    History apart;
    for (const Op& op : history) {
        if (op.keys.size() <= kTogether) {
            apart.push_back(op);
            continue;
        }
        for (size_t i = 0; i < op.keys.size(); ++i) {
            Op& one = apart.emplace_back(op);
            one.connection = one.sequence = 0;
            one.keys = {op.keys[i]};
            if (!op.arguments.empty()) one.arguments = {op.arguments[i]};
            if (!op.results.empty()) one.results = {op.results[i]};
        }
    }
    return apart;
}

}  // namespace

std::span<const std::string_view> check_names() { return kNames; }

CheckReport run_checks(const History& history, const std::vector<std::string>& names,
                       const SearchLimits& limits, std::optional<Duration> expiry) {
    const auto wanted = [&](std::string_view name) {
        return std::find(names.begin(), names.end(), name) != names.end();
    };
    for (const std::string& name : names)
        CHECK(std::find(kNames.begin(), kNames.end(), name) != kNames.end(),
              "the scenario parser admits only known checks");
    CheckReport report;
    History rest = history;
    const History transactions = take_transactions(rest);
    const History accounts = take_accounts(rest);
    History registers = key_by_key(rest);
    const History queues = take_queues(registers);
    if (wanted("linearizable")) report.add(check_linearizable(registers, limits, expiry));
    // A history that is not linearizable breaks the order check too, for no new reason.
    if (wanted("order") && report.verdict() != Verdict::Violation)
        report.add(check_order(registers, limits, expiry));
    if (wanted("atomic")) report.add(check_atomic(rest));
    if (wanted("queues")) report.add(check_queues(queues));
    if (wanted("serializable")) report.add(check_serializable(transactions));
    if (wanted("bank")) report.add(check_bank(accounts));
    report.operations = history.size();
    return report;
}

}  // namespace asterias::sim
