#include "edge/shared/commands/client_memory.h"

#include "edge/shared/gateway.h"

namespace asterias::edge {

void ClientMemory::add(const Gateway& gateway) {
    const Options& options = gateway.options;
    size_t requests = 0;
    for (const auto& [id, client] : gateway.clients) {
        const Client::Details details = client->details();
        requests += details.request_bytes;
        replies_ += details.unsent_bytes + details.reply_bytes;
    }
    clients_ += gateway.clients.size();
    commands_ += gateway.command_budget.bytes();
    requests_ += requests;
    awaited_ += gateway.reply_budget.bytes();
    commands_max_ += options.inflight_bytes_max;
    requests_max_ += options.requests_bytes_max;
    awaited_max_ += options.replies_bytes_max;

    const std::string shard = "shard " + to_string(gateway.shard.id());
    const auto look = [&](const char* what, const char* limit, size_t bytes, size_t most) {
        if (bytes <= most / 4 * 3) return;
        advice_ += std::string(what) + " hold " + std::to_string(bytes) + " of " +
                   std::to_string(most) + " bytes (" + limit + ") on " + shard + ".\n";
    };
    look("Unanswered commands", "inflight-bytes-max", gateway.command_budget.bytes(),
         options.inflight_bytes_max);
    look("Incomplete requests", "requests-bytes-max", requests, options.requests_bytes_max);
    if (gateway.reply_budget.full())
        advice_ += "Replies hold too much memory (replies-bytes-max), so " + shard +
                   " reads from its connections in turn.\n";
}

kv::Reply ClientMemory::stats() const {
    const std::pair<std::string_view, size_t> figures[] = {
        {"clients.count", clients_},
        {"clients.normal", commands_ + requests_ + replies_},
        {"clients.commands", commands_},
        {"clients.commands.max", commands_max_},
        {"clients.requests", requests_},
        {"clients.requests.max", requests_max_},
        {"clients.replies", replies_},
        {"clients.replies.awaited", awaited_},
        {"clients.replies.awaited.max", awaited_max_},
    };
    kv::Reply all = kv::Reply::list(kv::Reply::Kind::Map);
    for (const auto& [name, value] : figures) {
        all.items.push_back(bulk_of(name));
        all.items.push_back(count_of(value));
    }
    return all;
}

kv::Reply ClientMemory::advice() const {
    if (!advice_.empty()) return bulk_of(advice_);
    return bulk_of("The clients of this node are not near any memory limit.\n");
}

}  // namespace asterias::edge
