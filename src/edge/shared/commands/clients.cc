// CLIENT and its subcommands.
#include <algorithm>
#include <optional>
#include <set>

#include "edge/shared/commands/admin.h"
#include "edge/shared/commands/waiting.h"
#include "edge/shared/gateway.h"
#include "proto/resp/errors.h"

namespace asterias::edge {

using resp::CommandId;

namespace {

constexpr Duration kLongest = std::chrono::hours(24 * 365 * 10);

// Of Redis; there are neither replicas nor masters among the clients here.
enum class Type : uint8_t { Normal, PubSub, Other };
std::optional<Type> type_of(const Bytes& argument) {
    if (is(argument, "normal")) return Type::Normal;
    if (is(argument, "pubsub")) return Type::PubSub;
    for (const char* word : {"slave", "replica", "master"})
        if (is(argument, word)) return Type::Other;
    return std::nullopt;
}

std::string unknown_type(const Bytes& argument) {
    return "ERR Unknown client type '" + argument.str() + "'";
}

// Also true for a user that was removed from the settings and still has connections.
bool knows_user(const Gateway& gateway, const std::string& user) {
    if (user == kDefaultUser || (gateway.options.guard && gateway.options.guard->knows(user)))
        return true;
    return std::ranges::any_of(gateway.clients,
                               [&](const auto& one) { return one.second->user.name == user; });
}

// What CLIENT KILL looks for.
struct Filter {
    std::optional<uint64_t> id;
    std::optional<Type> type;
    std::optional<Bytes> address, local, user;
    bool skip_me = true;

    // The error, if the arguments are none.
    std::string parse(const resp::Request& request, const Gateway& gateway) {
        for (size_t i = 2; i < request.size(); i += 2) {
            if (i + 1 == request.size()) return std::string(resp::kSyntaxError);
            if (auto error = take(request[i], request[i + 1], gateway); !error.empty())
                return error;
        }
        return {};
    }

private:
    std::string take(const Bytes& name, const Bytes& value, const Gateway& gateway) {
        if (is(name, "id")) {
            const auto parsed = resp::integer_argument(value);
            const auto* number = std::get_if<int64_t>(&parsed);
            if (!number || *number < 1) return "ERR client-id should be greater than 0";
            id = static_cast<uint64_t>(*number);
        } else if (is(name, "type")) {
            type = type_of(value);
            if (!type) return unknown_type(value);
        } else if (is(name, "addr")) {
            address = value;
        } else if (is(name, "laddr")) {
            local = value;
        } else if (is(name, "user")) {
            user = value;
            if (!knows_user(gateway, value.str())) return "ERR No such user '" + value.str() + "'";
        } else if (is(name, "skipme") && (is(value, "yes") || is(value, "no"))) {
            skip_me = is(value, "yes");
        } else {
            return std::string(resp::kSyntaxError);
        }
        return {};
    }
};

// The line of CLIENT LIST. What Redis counts of its own buffers is 0 here.
std::string describe(const Client& client) {
    const Client::Details details = client.details();
    const auto since = [now = client.gateway.now()](Instant then) {
        return std::to_string(std::chrono::duration_cast<std::chrono::seconds>(now - then).count());
    };
    const auto names = [&details](pubsub::Kind kind) {
        return std::to_string(details.subscriptions[static_cast<size_t>(kind) - 1]);
    };
    using enum pubsub::Kind;
    std::string flags = details.subscribed() ? "P" : "";
    if (client.monitoring) flags += "O";
    if (details.queued) flags += "x";
    if (client.postponed.waits() || client.wait) flags += "b";
    flags += details.tracking_flags;
    if (client.ending) flags += "c";
    const std::string unsent = std::to_string(details.unsent_bytes);
    return "id=" + std::to_string(client.id) + " addr=" + client.peer().address +
           " laddr=" + client.gateway.redis_address.describe() + " fd=0 name=" + client.name +
           " age=" + since(client.began) + " idle=" + since(client.active) +
           " flags=" + (flags.empty() ? "N" : flags) + " db=" + std::to_string(client.database) +
           " sub=" + names(Channel) + " psub=" + names(Pattern) + " ssub=" + names(Shard) +
           " multi=" + (details.queued ? std::to_string(*details.queued) : "-1") +
           " qbuf=" + std::to_string(details.query_bytes) +
           " qbuf-free=0 argv-mem=0 multi-mem=" + std::to_string(details.queued_bytes) +
           " rbs=0 rbp=0 obl=" + unsent + " oll=0 omem=" + unsent + " tot-mem=" + unsent +
           " events=r cmd=" +
           std::string(client.last_command ? client.last_command->name : "NULL") +
           " user=" + client.user.name + " redir=" + std::to_string(details.redirect) +
           " resp=" + std::to_string(details.protocol) + "\n";
}

bool fits(const Client& client, const Filter& filter) {
    const Type mine = client.details().subscribed() ? Type::PubSub : Type::Normal;
    return !client.ended && (!filter.id || *filter.id == client.id) &&
           (!filter.type || *filter.type == mine) &&
           (!filter.user || filter.user->view() == client.user.name) &&
           (!filter.address || filter.address->view() == client.peer().address) &&
           (!filter.local || filter.local->view() == client.gateway.redis_address.describe());
}

kv::Reply list_clients(const Gateway& gateway, const resp::Request& request) {
    std::optional<Type> type;
    std::vector<uint64_t> ids;
    ids.reserve(gateway.clients.size());
    for (const auto& [id, one] : gateway.clients)
        ids.push_back(id);
    std::set<uint64_t> once;
    if (request.size() == 4 && is(request[2], "type")) {
        type = type_of(request[3]);
        if (!type) return error_of(unknown_type(request[3]));
    } else if (request.size() > 3 && is(request[2], "id")) {
        ids.clear();
        for (const auto& argument : request.arguments().subspan(3)) {
            const auto parsed = resp::integer_argument(argument);
            const auto* number = std::get_if<int64_t>(&parsed);
            if (!number) return error_of("ERR Invalid client ID");
            const auto id = static_cast<uint64_t>(*number);
            if (gateway.find(id) && once.insert(id).second) ids.push_back(id);
        }
    } else if (request.size() != 2) {
        return error_of(resp::kSyntaxError);
    }
    Filter filter;
    filter.type = type;
    BytesBuilder text;
    for (const uint64_t id : ids) {
        const Client* one = gateway.find(id);
        if (fits(*one, filter)) text.append(describe(*one));
    }
    return kv::Reply::bulk(text.take());
}

// By an address alone, or by what all have in common.
kv::Reply kill_clients(Client& client, const resp::Request& request) {
    Filter filter;
    const bool by_address = request.size() == 3;
    if (by_address) {
        filter.address = request[2];
        filter.skip_me = false;
    } else if (auto error = filter.parse(request, client.gateway); !error.empty()) {
        return error_of(error);
    }
    int64_t killed = 0;
    for (const auto& [id, one] : client.gateway.clients) {
        if (!fits(*one, filter)) continue;
        if (id == client.id && filter.skip_me) continue;
        ++killed;
        if (id == client.id)
            client.ending = true;  // behind the answer
        else
            one->end();
    }
    if (!by_address) return kv::Reply::number(killed);
    return killed ? kv::Reply::ok() : error_of("ERR No such client");
}

kv::Reply pause_clients(const Context& gateway, const resp::Request& request) {
    if (request.size() > 4) return error_of(wrong_form(request, "CLIENT"));
    auto what = Pause::Kind::All;
    if (request.size() == 4 && is(request[3], "write"))
        what = Pause::Kind::Writes;
    else if (request.size() == 4 && !is(request[3], "all"))
        return error_of("ERR CLIENT PAUSE mode must be WRITE or ALL");
    const auto parsed = resp::integer_argument(request[2]);
    const auto* number = std::get_if<int64_t>(&parsed);
    if (!number) return error_of("ERR timeout is not an integer or out of range");
    if (*number < 0) return error_of("ERR timeout is negative");
    constexpr auto kMost = std::chrono::duration_cast<std::chrono::milliseconds>(kLongest).count();
    const Duration rest = milliseconds(std::min<int64_t>(*number, kMost));
    gateway.everywhere([what, rest](Gateway& each) { each.pause.begin(what, rest); });
    return kv::Reply::ok();
}

// Ends the wait of a command such as BLPOP on this shard, not that for the end of a pause.
kv::Reply unblock_client(Client& client, const resp::Request& request) {
    if (request.size() > 4) return error_of(wrong_form(request, "CLIENT"));
    if (request.size() == 4 && !is(request[3], "timeout") && !is(request[3], "error"))
        return error_of("ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR");
    const auto id = resp::integer_argument(request[2]);
    if (const auto* error = std::get_if<resp::ArgumentError>(&id)) return error_of(error->text);
    Client* other = client.gateway.find(static_cast<uint64_t>(std::get<int64_t>(id)));
    const bool with_error = request.size() == 4 && is(request[3], "error");
    return kv::Reply::number(other && other != &client && unblock(*other, with_error));
}

}  // namespace

std::string client_line(const Client& client) {
    std::string line = describe(client);
    line.pop_back();
    return line;
}

kv::Reply client_command(Client& client, const resp::CommandSpec& spec,
                         const resp::Request& request) {
    switch (spec.id) {
        case CommandId::ClientId:
            return count_of(client.id);
        case CommandId::ClientGetName:
            return client.name.empty() ? kv::Reply::nil() : bulk_of(client.name);
        case CommandId::ClientSetName:
            if (const auto error = resp::client_name_error(request[2].view()); !error.empty())
                return error_of(error);
            client.name = request[2].str();
            return kv::Reply::ok();
        case CommandId::ClientSetInfo:
            return kv::Reply::ok();
        case CommandId::ClientInfo:
            return bulk_of(describe(client));
        case CommandId::ClientList:
            return list_clients(client.gateway, request);
        case CommandId::ClientKill:
            return kill_clients(client, request);
        case CommandId::ClientPause:
            return pause_clients(client.gateway, request);
        case CommandId::ClientUnpause:
            client.gateway.everywhere([](Gateway& each) { each.pause.end(); });
            return kv::Reply::ok();
        case CommandId::ClientUnblock:
            return unblock_client(client, request);
        case CommandId::ClientNoEvict:
            if (resp::equals_ignoring_case("on", request[2].view()) ||
                resp::equals_ignoring_case("off", request[2].view()))
                return kv::Reply::ok();
            return error_of(resp::kSyntaxError);
        default:
            return help_of(CommandId::Client);
    }
}

}  // namespace asterias::edge
