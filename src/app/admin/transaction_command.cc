// asterias transaction: lists the cross-group transactions that are in doubt.
#include <cstdio>

#include "app/admin/command.h"
#include "app/admin/key_names.h"
#include "service/cluster/keyspaces/usage.h"

namespace asterias::app {
namespace {

AdminReply answer_transactions(const AdminTarget& target, const Arguments&) {
    co_return json_or_error(co_await node::list_transactions(target.access, may_see_key(target)));
}

void print_transactions(const json::Value& reply, const Arguments&) {
    const auto list = admin::from_json<admin::TransactionList>(reply);
    if (list.transactions.empty()) std::puts("No leader has a transaction in doubt.");
    for (const auto& part : list.transactions) {
        std::string line = part.id + " of node " + std::to_string(part.coordinator) + ": " +
                           part.state + " in " + part.keyspace + " for " +
                           std::to_string(part.age_ms) + " ms";
        if (part.keys > 0)
            line += part.first_key.empty() ? ", locks a key" : ", locks '" + part.first_key + "'";
        if (part.keys == 0 && part.state == "prepared") line += ", locks all keys there";
        if (part.keys > 1) line += " and " + std::to_string(part.keys - 1) + " more";
        line += ", waits for";
        for (const std::string& other : part.waits_for)
            line += " " + other;
        std::puts(line.c_str());
    }
    for (const auto& silent : list.not_asked)
        std::printf("%s: %s. Run asterias why.\n", silent.keyspace.c_str(), silent.error.c_str());
}

}  // namespace

AdminCommand transaction_command() {
    return {.name = "transaction",
            .help = "Show the transactions across keyspaces and partitions that are in doubt",
            .route = "/v1/transactions",
            .operations = {
                {.name = "list",
                 .help = "List the transactions in doubt, with the keys that they lock and the "
                         "group that they wait for",
                 .footer = "Example: asterias transaction list",
                 .handler = answer_transactions,
                 .print = print_transactions}}};
}

}  // namespace asterias::app
