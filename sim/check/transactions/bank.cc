#include "sim/check/transactions/bank.h"

#include <algorithm>
#include <map>
#include <set>

#include "sim/check/atomic.h"
#include "sim/check/model.h"

namespace asterias::sim {
namespace {

constexpr size_t kWrongReadsMax = 4;

class SumOverTime {
public:
    void add(Duration at, int64_t amount) { sums_[at] += amount; }
    // Once, behind the last add().
    void accumulate() {
        int64_t sum = 0;
        for (auto& [at, amount] : sums_)
            amount = sum += amount;
    }
    int64_t before(Duration time) const {
        const auto later = sums_.lower_bound(time);
        return later == sums_.begin() ? 0 : std::prev(later)->second;
    }

private:
    std::map<Duration, int64_t> sums_;
};

struct Account {
    struct Flow {
        SumOverTime begun, answered;
    };
    Flow in, out;  // the amounts that go out are negative

    int64_t least(const Op& read) const {
        return in.answered.before(read.invoked) + out.begun.before(read.completed + Duration(1));
    }
    int64_t most(const Op& read) const {
        return out.answered.before(read.invoked) + in.begun.before(read.completed + Duration(1));
    }
};
using Accounts = std::map<std::string, Account>;

Accounts accounts_of(const History& history) {
    Accounts accounts;
    for (const Op& op : history) {
        const bool is_answered = op.outcome == Outcome::Ok;
        if (op.kind != OpKind::Transfer || op.outcome == Outcome::Failed ||
            (is_answered && op.results[0] == "0"))
            continue;
        for (size_t i = 0; i < op.keys.size(); ++i) {
            const int64_t amount = incr_number(op.arguments[i]).value_or(0);
            Account& account = accounts[op.keys[i]];
            Account::Flow& flow = amount < 0 ? account.out : account.in;
            flow.begun.add(op.invoked, amount);
            if (is_answered) flow.answered.add(op.completed, amount);
        }
    }
    for (auto& [key, account] : accounts)
        for (Account::Flow* flow : {&account.in, &account.out}) {
            flow->begun.accumulate();
            flow->answered.accumulate();
        }
    return accounts;
}

// Empty if nothing is wrong with it.
std::string fault_of_read(const Op& read, Accounts& accounts) {
    int64_t total = 0;
    for (size_t i = 0; i < read.keys.size(); ++i) {
        const Account& account = accounts[read.keys[i]];
        const auto balance = incr_number(read.results[i].value_or("0"));
        if (!balance || *balance < account.least(read) || *balance > account.most(read))
            return read.keys[i] + " holds " + read.results[i].value_or("nil") +
                   ", but its transfers allow only " + std::to_string(account.least(read)) +
                   " to " + std::to_string(account.most(read)) + ".\n";
        total += *balance;
    }
    if (read.kind != OpKind::MGet || total == 0) return {};
    return "the accounts add up to " + std::to_string(total) + ", and not to 0.\n";
}

}  // namespace

History take_accounts(History& history) {
    std::set<std::string> accounts;
    for (const Op& op : history)
        if (op.kind == OpKind::Transfer) accounts.insert(op.keys.begin(), op.keys.end());
    const auto is_account = [&accounts](const std::string& key) { return accounts.contains(key); };
    History taken;
    std::erase_if(history, [&](Op& op) {
        if (std::ranges::none_of(op.keys, is_account)) return false;
        taken.push_back(std::move(op));
        return true;
    });
    return taken;
}

CheckReport check_bank(const History& history) {
    Accounts accounts = accounts_of(history);
    CheckReport report;
    for (const Op& op : history) {
        if (!is_read(op.kind) || op.outcome != Outcome::Ok) continue;
        if (std::string fault = fault_of_read(op, accounts); !fault.empty())
            report.findings.push_back({Verdict::Violation, "bank", std::move(fault), {op}});
        if (report.findings.size() == kWrongReadsMax) break;
    }
    report.add(check_final_reads(history));
    return report;
}

}  // namespace asterias::sim
