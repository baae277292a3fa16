#include "tool/rabbitmq/topology.h"

#include <algorithm>
#include <fnmatch.h>
#include <set>

#include "base/ascii.h"
#include "client/console/text.h"
#include "client/http_exchange.h"
#include "client/reply_map.h"
#include "facet/definitions/export.h"
#include "facet/queue/api.h"
#include "facet/queue/names.h"
#include "proto/http/url.h"
#include "wire/json/json.h"

namespace asterias::app::from_rabbitmq {
namespace {

Result<std::string> decoded_part(std::string_view text) {
    if (auto plain = http::percent_decoded(text)) return std::move(*plain);
    return fail(Errc::InvalidArgument, "in a URL, write a percent sign as %25");
}

// These routes have the shape of the lists in an export. Unlike /api/definitions, they need no
// administrator, and also list what is transient or exclusive.
struct ListRoute {
    const char *member, *path;
};
constexpr ListRoute kListRoutes[] = {
    {"vhosts", "/api/vhosts"},
    {"policies", "/api/policies"},
    {"operator_policies", "/api/operator-policies"},
    {"exchanges", "/api/exchanges?disable_stats=true"},
    {"queues", "/api/queues?disable_stats=true"},
    {"bindings", "/api/bindings"},
};

bool matches_any(const std::vector<std::string>& patterns, const std::string& name) {
    return std::ranges::any_of(patterns, [&name](const std::string& pattern) {
        return pattern == name || ::fnmatch(pattern.c_str(), name.c_str(), 0) == 0;
    });
}

bool is_chosen_vhost(const RabbitOptions& options, const std::string& vhost) {
    return options.vhosts.empty() || matches_any(options.vhosts, vhost);
}

bool is_chosen_queue(const RabbitOptions& options, const std::string& name) {
    return (options.queues.empty() || matches_any(options.queues, name)) &&
           !matches_any(options.skipped_queues, name);
}

Result<std::string> list_at(const Job& job, const ManagementApi& api, const std::string& path,
                            char opening = '[') {
    const std::string login = json::to_base64(api.access.user + ":" + api.access.password);
    auto answer = http_exchange(
        {.address = api.url.address,
         .method = "GET",
         .path = api.url.path + path,
         .headers = {"Host: " + api.url.address.describe(), "Authorization: Basic " + login},
         .tls = api.access.tls,
         .timeout = job.broker.patience});
    if (!answer) return fail(Errc::Unavailable, "the management API at " + answer.error().context);
    const std::string which = "the management API at " + api.url.address.describe();
    if (answer->code == 401 || answer->code == 403)
        return fail(Errc::Conflict, which + " refuses the user '" + api.access.user + "' for " +
                                        path + "; the user needs the tag policymaker");
    if (answer->code != 200 || !answer->body.starts_with(opening))
        return fail(Errc::Unavailable, which + " has no list at " + api.url.path + path +
                                           " (status " + std::to_string(answer->code) + ")");
    return std::move(answer->body);
}

// Returns why the messages of a queue are not meant to move, or an empty string.
std::string reason_to_leave(const definitions::Entry& entry) {
    if (entry.is_stream || entry.is_exclusive) return entry.reason;
    if (entry.is_auto_delete)
        return "an auto-delete queue ends with its consumers, which declare it again";
    if (entry.name.starts_with("mqtt-subscription-"))
        return "it belongs to a session of MQTT, and its client has to subscribe again";
    return "";
}

// A list may be too long to be parsed at once.
Result<> visit_list(const Job& job, const ManagementApi& api, const std::string& path,
                    const std::function<void(const json::Value&)>& visit) {
    const std::string list = TRY(list_at(job, api, path));
    const auto all = TRY(
        definitions::Export::of(Bytes::copy(json::Object().add("list", json::Raw{list}).text())));
    return all.for_each("list", visit);
}

// Queues come and go between two requests, so only a shortfall that stays counts.
Result<uint64_t> count_hidden_queues(const Job& job, const ManagementApi& api) {
    constexpr int kCounts = 3;
    uint64_t hidden = UINT64_MAX;
    for (int count = 0; count < kCounts && hidden > 0; ++count) {
        const json::Value overview =
            json::parse_or_null(TRY(list_at(job, api, "/api/overview", '{')));
        uint64_t unlisted = overview["object_totals"].number("queues");
        TRY(visit_list(job, api, "/api/queues?disable_stats=true",
                       [&unlisted](const json::Value&) { unlisted -= unlisted > 0; }));
        hidden = std::min(hidden, unlisted);
    }
    return hidden;
}

}  // namespace

Result<Url> Url::parse(std::string_view text) {
    const http::Url parts =
        http::Url::split(text, http::Url::Syntax::AnyPassword).value_or(http::Url{});
    Url url{.is_amqp = text.starts_with("amqp"),
            .has_tls = parts.scheme == "amqps" || parts.scheme == "https"};
    const auto malformed = [&url] {
        return fail(Errc::InvalidArgument,
                    url.is_amqp ? "the URL of RabbitMQ is amqp://[USER@]HOST[:PORT][/VHOST], or "
                                  "the same with amqps; write the virtual host / as %2F"
                                : "the URL of the management API is http://HOST[:PORT][/PREFIX], "
                                  "or the same with https");
    };
    if (!url.has_tls && parts.scheme != "amqp" && parts.scheme != "http") return malformed();
    url.user = TRY(decoded_part(parts.user()));
    url.password = TRY(decoded_part(parts.password()));
    if (std::ranges::any_of(parts.authority + parts.target,
                            [](unsigned char c) { return c <= ' ' || c == '?' || c == '#'; }))
        return malformed();
    std::string_view path = parts.target;
    if (!url.is_amqp)
        url.path = path.substr(0, path.size() - path.ends_with('/'));
    else if (take_prefix(path, "/"))
        url.path = TRY(decoded_part(path));
    const uint16_t usual = url.is_amqp ? (url.has_tls ? kAmqpsPort : kAmqpPort)
                                       : (url.has_tls ? kManagementTlsPort : kManagementPort);
    auto address = port::Address::parse(parts.authority, usual);
    if (!address || address->port == 0) return malformed();
    url.address = std::move(*address);
    return url;
}

void name_the_rest(Job& job, const ManagementApi& api) {
    std::ignore = visit_list(job, api, "/api/parameters", [&job](const json::Value& one) {
        const std::string component = one.string("component"), vhost = one.string("vhost");
        if (component != "operator_policy" && is_chosen_vhost(job.options, vhost))
            job.left_out[{"parameter", vhost, component + " " + one.string("name")}] =
                "federation, shovels and limits of vhosts are not supported";
    });
    std::ignore =
        visit_list(job, api, "/api/exchanges?disable_stats=true", [&job](const json::Value& one) {
            if (one.string("type") == "x-delayed-message" &&
                is_chosen_vhost(job.options, one.string("vhost")))
                job.left_out[{"delayed messages of exchange", one.string("vhost"),
                              one.string("name")}] =
                    "they move only after they have reached a queue";
        });
    if (!job.options.vhosts.empty()) return;
    if (const uint64_t hidden = count_hidden_queues(job, api).value_or(0))
        job.problems[{"queues", "", "hidden"}] =
            "RabbitMQ counts " + count_text(hidden, "queue") +
            " more than it lists. Give the user permissions in all virtual hosts, or choose some"
            " with --vhost";
}

Result<Topology> read_topology(Job& job, const ManagementApi& api) {
    json::Object all;
    for (const ListRoute& route : kListRoutes)
        all.add(route.member, json::Raw{TRY(list_at(job, api, route.path))});
    auto entries = definitions::read(Bytes::copy(all.text()), {});
    if (!entries)
        return fail(Errc::Unavailable,
                    "the lists of the management API cannot be read: " + entries.error().context);
    Topology topology;
    std::set<Subject> staying;
    for (definitions::Entry& entry : *entries) {
        const bool is_queue = entry.kind == "queue";
        const bool is_of_vhost = entry.kind == "vhost" || entry.kind == definitions::kMetadataKind;
        const Subject queue{"queue", entry.vhost, entry.queue};
        if (!is_chosen_vhost(job.options, is_of_vhost ? entry.name : entry.vhost) ||
            (!entry.queue.empty() && !is_chosen_queue(job.options, entry.queue)) ||
            staying.contains(queue))
            continue;
        // A queue whose declaration is refused still has messages that must not be overlooked.
        if (const std::string why = is_queue ? reason_to_leave(entry) : ""; !why.empty())
            entry.reason = why;
        else if (is_queue)
            topology.queues[queue] = {.is_quorum = entry.is_quorum};
        if (!entry.reason.empty()) {
            if (is_queue) staying.insert(queue);
            job.left_out[{entry.kind, entry.vhost, entry.name}] = entry.reason;
            continue;
        }
        topology.entries.push_back(std::move(entry));
    }
    return topology;
}

Result<Topology> guess_topology(Job& job, Link& link) {
    const RabbitOptions& options = job.options;
    Topology topology;
    const auto ask = [&link](Link::Command command) { return link.demand(std::move(command)); };
    const resp::Value listed = TRY(all_pages(api::QueueList{}, "name", queue::kCountMax, ask));
    for (const api::QueueRow& one : kv::rows_from_reply<api::QueueRow>(listed))
        if (const queue::Name name = queue::Name::of(one.name);
            is_chosen_vhost(options, name.host) && is_chosen_queue(options, name.local) &&
            !name.is_reserved())
            topology.queues[{"queue", name.host, name.local}] = {.is_guessed = true};
    const std::vector<std::string> root{std::string(queue::kRootHost)};
    for (const std::string& vhost : options.vhosts.empty() ? root : options.vhosts)
        for (const std::string& name : options.queues)
            if (is_plain_name(vhost) && is_plain_name(name) && is_chosen_queue(options, name))
                topology.queues[{"queue", vhost, name}] = {};
    return topology;
}

}  // namespace asterias::app::from_rabbitmq
