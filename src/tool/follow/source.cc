#include "tool/follow/source.h"

#include <ranges>

#include "base/ascii.h"
#include "base/text.h"
#include "client/console/text.h"
#include "client/endpoints.h"
#include "client/login.h"
#include "client/reply_map.h"
#include "proto/http/url.h"
#include "proto/psync/replication.h"
#include "tool/transfer/transfer_link.h"
#include "wire/errors/kinds.h"
#include "wire/rdb/format.h"

namespace asterias::app::follow {
namespace {

constexpr Duration kSourceEntryTime = seconds(5);

std::vector<std::string_view> pieces_of(std::string_view text, char separator) {
    std::vector<std::string_view> pieces;
    for (const auto piece : std::views::split(text, separator))
        pieces.emplace_back(piece);
    return pieces;
}

// IP:PORT[@BUS_PORT[,HOSTNAME]]. An IPv6 address has no brackets here.
port::Address node_address(std::string_view text, bool prefers_name) {
    const auto pieces = pieces_of(text, ',');
    text = text.substr(0, text.find_first_of("@,"));
    const size_t colon = text.rfind(':');
    const bool is_named = prefers_name && pieces.size() > 1 && !pieces[1].empty();
    return {std::string(is_named ? pieces[1] : text.substr(0, colon)),
            to_number<uint16_t>(text.substr(colon + 1)).value_or(0)};
}

// SLOT, FIRST-LAST, or [SLOT->-NODE] and [SLOT-<-NODE] for a slot that is moving.
bool add_slots(Shard& shard, std::string_view text) {
    const size_t dash = text.find('-');
    if (text.starts_with('[')) {
        shard.moving = text.substr(1, dash - 1);
        return true;
    }
    const auto first = to_number(text.substr(0, dash)), last = to_number(text.substr(dash + 1));
    if (!first || !last || *first > *last || *last >= kv::kSlots) return false;
    for (uint64_t slot = *first; slot <= *last; ++slot)
        shard.slots.set(slot);
    return true;
}

size_t first_slot(const Shard& shard) {
    size_t slot = 0;
    while (!shard.slots[slot])
        ++slot;
    return slot;
}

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

std::unexpected<Error> slots_moved(const std::string& sign) {
    return fail(kSlotsMoved, "the slots of the Redis Cluster are changing: " + sign +
                                 ". Let the resharding end, or close it with redis-cli --cluster "
                                 "fix, and run the command again");
}

Result<> Shard::check_has(std::string_view key) const {
    if (has(key)) return {};
    return slots_moved(primary.describe() + " has the key " + cut(shown(key), 200) +
                       " of another shard");
}

Result<NodeList> NodeList::parse(std::string_view text, const port::Address& asked,
                                 bool prefers_names) {
    constexpr size_t kAddress = 1, kFlags = 2, kEpoch = 6, kFirstSlots = 8;
    NodeList list;
    std::multimap<size_t, Shard> ordered;
    for (std::string_view line : pieces_of(text, '\n')) {
        line = line.substr(0, line.find_last_not_of(" \r") + 1);
        if (line.empty()) continue;
        const auto words = pieces_of(line, ' ');
        Shard shard;
        if (words.size() < kFirstSlots ||
            !std::ranges::all_of(words | std::views::drop(kFirstSlots),
                                 [&shard](auto word) { return add_slots(shard, word); }))
            return fail(Errc::Corrupt, "CLUSTER NODES at " + asked.describe() +
                                           " has an unknown line: " + cut(shown(line), 200));
        shard.is_myself = words[kFlags].contains("myself");
        shard.epoch = words[kEpoch];
        shard.primary = node_address(words[kAddress], prefers_names);
        // A node learns its own address from the other nodes.
        if (shard.is_myself && shard.primary.host.empty()) shard.primary = asked;
        list.nodes.push_back(shard.primary);
        if (shard.slots.any()) ordered.emplace(first_slot(shard), shard);
    }
    std::ranges::copy(ordered | std::views::values, std::back_inserter(list.shards));
    // The only primary may be behind a tunnel, where its own address is of no use.
    if (list.shards.size() == 1 && list.shards[0].is_myself) list.shards[0].primary = asked;
    return list;
}

Result<Shards> Shards::of(Source named) {
    TRY(named.learn_mode());
    Shard whole{.primary = named.address()};
    whole.slots.set();
    Shards shards(std::move(named), {{whole}, {whole.primary}});
    if (shards.is_cluster()) shards.list_ = TRY(shards.agreed_list());
    return shards;
}

size_t Shards::index_of(std::string_view key) const {
    const auto has_key = [slot = kv::slot_of(key)](const Shard& one) { return one.slots[slot]; };
    return std::ranges::find_if(list_.shards, has_key) - list_.shards.begin();
}

std::string Shards::division() const {
    uint64_t checksum = 0;
    for (const Shard& shard : list_.shards)
        checksum = rdb::crc64(shard.slots.to_string(), checksum);
    return "slots-" + std::to_string(checksum);
}

std::string Shards::epochs() const { return join_text(list_.shards, " ", &Shard::epoch); }

Result<> Shards::refresh() {
    if (!is_cluster()) return {};
    NodeList now = TRY(agreed_list());
    if (!std::ranges::equal(now.shards, list_.shards, {}, &Shard::slots, &Shard::slots))
        return slots_moved("a slot has gone to another shard");
    list_ = std::move(now);
    return {};
}

Source& Shards::source_at(const port::Address& address) {
    return sources_.try_emplace(address, named_.at(address)).first->second;
}

Result<NodeList> Shards::list_at(const port::Address& address) {
    const auto reply = source_at(address).demand({"CLUSTER", "NODES"});
    if (reply) return NodeList::parse(reply->text.view(), address, named_.has_tls());
    return fail(reply.error().code, reply.error().context +
                                        ". The source is a Redis Cluster, so the import needs "
                                        "CLUSTER NODES at the announced address of each primary");
}

// Any node may have an old view, and only a slot's own primary knows that the slot is moving.
Result<NodeList> Shards::agreed_list() {
    Result<NodeList> first = list_at(list_.shards[0].primary);
    for (size_t i = 0; !first && i < list_.nodes.size(); ++i)
        first = list_at(list_.nodes[i]);
    NodeList list = TRY(std::move(first));
    std::bitset<kv::kSlots> served;
    for (Shard& shard : list.shards) {
        const NodeList view = TRY(list_at(shard.primary));
        const auto own = std::ranges::find_if(view.shards, &Shard::is_myself);
        if (own != view.shards.end() && !own->moving.empty())
            return slots_moved(shard.primary.describe() + " is moving the slot " +
                               shown(own->moving));
        if (own == view.shards.end() || own->slots != shard.slots)
            return source_at(shard.primary)
                .lost("the nodes of the Redis Cluster do not agree on its slots yet");
        shard.epoch = own->epoch;
        served |= shard.slots;
    }
    if (served.all()) return list;
    return named_.lost("its Redis Cluster has no primary for " +
                       count_text(kv::kSlots - served.count(), "slot") +
                       "; see redis-cli --cluster check");
}

}  // namespace asterias::app::follow
