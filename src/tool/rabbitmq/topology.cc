#include "tool/rabbitmq/topology.h"

#include <algorithm>
#include <fnmatch.h>
#include <set>

#include "client/http_exchange.h"
#include "client/reply_map.h"
#include "facet/queue/names.h"
#include "wire/json/json.h"

namespace asterias::app::from_rabbitmq {
namespace {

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

Result<std::string> list_at(const Job& job, const ManagementApi& api, const std::string& path) {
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
    if (answer->code != 200 || !answer->body.starts_with('['))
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

}  // namespace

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
    const resp::Value listed = TRY(all_pages({"QUEUE.LIST"}, "name", queue::kCountMax, ask));
    for (const resp::Value& one : listed.items)
        if (const queue::Name name = queue::Name::of(part_of(one, "name").text);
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
