#include "tool/follow/source.h"

#include "client/console/text.h"
#include "client/endpoints.h"
#include "client/login.h"
#include "client/reply_map.h"
#include "proto/http/url.h"
#include "proto/psync/handshake.h"
#include "tool/transfer/transfer_link.h"
#include "wire/errors/kinds.h"

namespace asterias::app::follow {
namespace {

constexpr Duration kSourceEntryTime = seconds(5);

}  // namespace

Result<RedisUrl> RedisUrl::parse(std::string_view text) {
    const http::Url parts =
        http::Url::split(text, http::Url::Syntax::AnyPassword).value_or(http::Url{});
    RedisUrl url{.tls = parts.scheme == "rediss"};
    url.user = http::percent_decoded_leniently(parts.user());
    url.password = http::percent_decoded_leniently(parts.password());
    if (parts.has_target() || parts.authority.contains('?'))
        return fail(Errc::InvalidArgument,
                    "all databases of Redis are copied; end its URL after the port");
    auto address = port::Address::parse(parts.authority, 6379);
    if (!address || address->port == 0)
        return fail(Errc::InvalidArgument, "the URL of Redis is not redis://[USER@]HOST[:PORT]");
    url.address = std::move(*address);
    return url;
}

Result<Source> Source::make(std::string_view url, AccessOptions options, const Caller& caller) {
    auto parsed = TRY(RedisUrl::parse(url));
    options.tls = parsed.tls;
    if (!parsed.user.empty()) options.user = parsed.user;
    auto access = TRY(access_of(options, {"--source-", "ASTERIAS_SOURCE_PASSWORD"}));
    if (!parsed.password.empty()) {
        caller.tell(
            "other users of this machine can see the password in the URL; prefer "
            "ASTERIAS_SOURCE_PASSWORD or --source-password-file");
        access.password = parsed.password;
    }
    if (access.password.empty() && access.user != "default")
        return fail(Errc::InvalidArgument,
                    "the user of Redis needs a password: set ASTERIAS_SOURCE_PASSWORD, or use "
                    "--source-password-file FILE");
    return Source(std::move(parsed.address), std::move(access));
}

Source Source::at(port::Address address) const {
    Source other(std::move(address), access_);
    other.is_of_cluster_ = is_of_cluster_;
    return other;
}

// Redis 5 has no HELLO. A later version may deny INFO to the user, but never HELLO.
Result<> Source::learn_mode() {
    const auto info = TRY(ask_all({Command{"INFO", "server"}}));
    std::string mode(info_field(info[0].text.view(), "redis_mode"));
    mode += info_field(info[0].text.view(), "server_mode");  // Valkey's name
    if (mode.empty()) mode = text_in(TRY(ask_all({Command{"HELLO", "2"}})).front(), "mode");
    is_of_cluster_ = mode == "cluster";
    if (mode != "sentinel") return {};
    return fail(Errc::InvalidArgument, name() +
                                           " is a Sentinel, which has no keys. Name the primary "
                                           "that SENTINEL MASTERS shows");
}

std::unexpected<Error> Source::lost(const std::string& why) const {
    return fail(kSourceLost, "Redis at " + (why.starts_with(name()) ? why : name() + ": " + why));
}

std::unexpected<Error> Source::refused(std::string_view reply) const {
    const auto answer = psync::parse_answer("-" + std::string(reply));
    if (answer->kind == psync::Answer::Kind::NotYet ||
        errors::is(reply, errors::Moved, errors::ClusterDown))
        return lost(shown(reply));
    std::string text = "Redis at " + name() + " refused: " + shown(reply);
    if (errors::is(reply, errors::NoAuth, errors::WrongPass))
        text +=
            "\nSet ASTERIAS_SOURCE_PASSWORD, or use --source-password-file FILE. Name a user as "
            "redis://USER@HOST:PORT.";
    return fail(Errc::Conflict, std::move(text));
}

// Redis 5 has no users, so the default user logs in with the password alone.
std::optional<Source::Command> Source::login() const {
    if (access_.password.empty()) return std::nullopt;
    if (access_.user == "default") return Command{"AUTH", access_.password};
    return Command{"AUTH", access_.user, access_.password};
}

Result<Socket> Source::connect() const {
    auto socket = Socket::connect(address_, kSourceEntryTime, access_.tls);
    if (!socket) return lost(socket.error().context);
    return socket;
}

Result<> Source::enter() {
    auto client = RespClient::connect(address_, kSourceEntryTime, {.tls = access_.tls});
    if (!client) return lost(client.error().context);
    const auto reply = client->call(login().value_or(Command{"PING"}));
    if (!reply)
        return lost(reply.error().context +
                    (access_.tls ? "" : " (if it uses TLS, use rediss://)"));
    if (reply->is_error() && !errors::is(*reply, errors::NoPerm))
        return refused(reply->text.view());
    client->set_timeout(kSourceSilenceMost);
    client_ = std::move(*client);
    return {};
}

// Redis may have closed an idle connection, so a failure is retried once on a new connection.
Result<std::vector<resp::Value>> Source::ask_all(const std::vector<Command>& commands) {
    while (true) {
        const bool is_new = !client_;
        if (is_new) TRY(enter());
        auto replies = client_->call_all(commands);
        if (replies) return replies;
        client_.reset();
        if (is_new) return lost(replies.error().context);
    }
}

Result<resp::Value> Source::demand(const Command& command) {
    auto replies = TRY(ask_all({command}));
    if (replies[0].is_error()) return refused(replies[0].text.view());
    return std::move(replies[0]);
}

Result<std::optional<uint64_t>> Source::offset() {
    const auto replies = TRY(ask_all({Command{"INFO", "replication"}}));
    return psync::parse_count(info_field(replies[0].text.view(), "master_repl_offset"));
}

// A node of Asterias only estimates these numbers.
Result<std::optional<Source::Count>> Source::count() {
    const auto info = TRY(ask_all({Command{"INFO", "keyspace"}, Command{"INFO", "replication"}}));
    if (info[0].is_error() || !cluster_in_info(info[1].text.view()).empty()) return std::nullopt;
    Count count;
    for (const auto& [database, keys] : databases_in(info[0].text.view()))
        count.keys += keys;
    count.lasting = count.keys;
    for (const auto& [database, keys] : databases_in(info[0].text.view(), ",expires="))
        count.lasting -= std::min(keys, count.lasting);
    return count;
}

Result<std::string> Source::cluster_id() {
    const auto replies = TRY(ask_all({Command{"INFO", "replication"}}));
    return "asterias_cluster:" + cluster_in_info(replies[0].text.view());
}

}  // namespace asterias::app::follow
