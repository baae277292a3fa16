// The overview, the nodes and the health checks.
#include <algorithm>

#include "base/ascii.h"
#include "edge/management/handlers.h"

namespace asterias::edge_management {
namespace {

port::Task<Census> ask_nodes(Visit& visit) {
    return visit.census({.depth = management::Depth::Node});
}

Job<management::Node> own_node(Visit& visit) {
    Census census =
        co_await visit.census({.depth = management::Depth::Node}, NodeId(visit.gateway.about.node));
    if (census.nodes.empty()) co_return unavailable(std::move(census.gap));
    co_return std::move(census.nodes.begin()->second);
}

// RabbitMQ calls the port of its management API "http".
std::string_view protocol_of(const management::Listener& listener) {
    if (listener.door == "management") return "http";
    return listener.door == "http" ? "http/asterias" : std::string_view(listener.door);
}

// rabbitmqadmin refuses a node without run_queue and proc_total, which count Erlang's processes.
json::Object node_row(NodeId id, const Census& census) {
    const auto found = census.nodes.find(id);
    json::Object row;
    row.add("name", node_name(id.value))
        .add("type", "disc")
        .add("running", found != census.nodes.end());
    if (found == census.nodes.end()) return row;
    const management::Node& node = found->second;
    row.add("uptime", node.uptime_ms).add("processors", node.shards);
    row.add("os_pid", std::to_string(node.process)).add("fd_total", node.descriptors_max);
    row.add("mem_used", node.memory_bytes)
        .add("mem_limit", node.machine_bytes)
        .add("mem_alarm", false);
    row.add("disk_free", node.disk_free_bytes).add("disk_free_limit", node.disk_reserve_bytes);
    row.add("disk_free_alarm", node.is_disk_full)
        .add("being_drained", false)
        .add("rates_mode", "basic");
    row.add("run_queue", 0).add("proc_total", 0).add("product_version", node.version);
    row.add("enabled_plugins", json::Array()).add("partitions", json::Array());
    return row;
}

std::vector<edge::Layout::Node> members_of(const edge::Gateway& gateway) {
    return gateway.about.layout ? gateway.about.layout().nodes : std::vector<edge::Layout::Node>();
}

Response passed(json::Object more = {}) {
    return edge_http::json_response(more.add("status", "ok").text());
}

Response failed(std::string_view reason, json::Object more = {}) {
    return edge_http::json_response(more.add("status", "failed").add("reason", reason).text(), 503);
}

// A user without the tag monitoring counts only its own connections.
port::Task<json::Object> count_connections(Visit& visit, const Census& nodes) {
    uint64_t connections = 0, channels = 0;
    if (visit.standing.has(Right::Monitor)) {
        for (const auto& [id, node] : nodes.nodes) {
            connections += node.connections;
            channels += node.channels;
        }
    } else {
        const Census own =
            co_await visit.census(visible_connections(visit, management::Depth::Connections));
        connections = own.connections.size();
        for (const management::Connection& connection : own.connections)
            channels += connection.channel_count;
    }
    co_return json::Object().add("connections", connections).add("channels", channels);
}

json::Array listeners_of(const Census& census) {
    json::Array all;
    for (const auto& [id, node] : census.nodes)
        for (const management::Listener& listener : node.listeners)
            all.add(json::Object()
                        .add("node", node_name(id.value))
                        .add("protocol", protocol_of(listener))
                        .add("ip_address", listener.host)
                        .add("port", listener.port));
    return all;
}

}  // namespace

json::Object versions_of(const edge::Gateway& gateway) {
    return json::Object()
        .add("rabbitmq_version", kRabbitVersion)
        .add("product_name", "Asterias")
        .add("product_version", gateway.about.version);
}

Job<Response> get_overview(Visit& visit) {
    const Listing listing = CO_TRY(Listing::of(visit));
    const bool has_rates = wants_rates(visit, listing);
    visit.sees_all_vhosts = visit.standing.has(Right::Monitor);
    const auto by_vhost = CO_TRY(co_await totals_by_vhost(visit, has_rates));
    Totals sum;
    for (const auto& [host, totals] : by_vhost) {
        sum.queues += totals.queues;
        sum.consumers += totals.consumers;
        sum.counts += totals.counts;
        sum.rates += totals.rates;
    }
    uint64_t exchanges = 0;
    CO_TRY(co_await each_exchange(visit, [&exchanges](const queue::Name&, const json::Object&) {
        ++exchanges;
        return Checked<>();
    }));
    Census nodes;
    if (visit.standing.has(Right::Monitor)) nodes = co_await ask_nodes(visit);
    json::Object objects = co_await count_connections(visit, nodes);
    objects.add("queues", sum.queues).add("exchanges", exchanges).add("consumers", sum.consumers);
    const auto rates = has_rates ? std::optional(sum.rates) : std::nullopt;
    json::Object row = versions_of(visit.gateway);
    row.add("management_version", kRabbitVersion).add("rates_mode", "basic");
    row.add("cluster_name", visit.gateway.about.cluster)
        .add("node", node_name(visit.gateway.about.node));
    row.add("object_totals", objects).add("queue_totals", depths_of(sum.counts, rates));
    row.add("message_stats", stats_of(sum.counts, rates)).add("listeners", listeners_of(nodes));
    co_return listing.single(row);
}

Job<Response> get_cluster_name(Visit& visit) {
    co_return single(visit, json::Object().add("name", visit.gateway.about.cluster));
}

Job<Response> list_nodes(Visit& visit) {
    Listing listing = CO_TRY(Listing::of(visit));
    const Census census = co_await ask_nodes(visit);
    for (const edge::Layout::Node& member : members_of(visit.gateway))
        CO_TRY(listing.offer(node_name(member.id.value), node_row(member.id, census)));
    co_return co_await listing.finish();
}

Job<Response> get_node(Visit& visit) {
    const std::vector<edge::Layout::Node> members = members_of(visit.gateway);
    for (const edge::Layout::Node& member : members) {
        if (node_name(member.id.value) != visit.names[0]) continue;
        const Census census = co_await visit.census({.depth = management::Depth::Node}, member.id);
        co_return single(visit, node_row(member.id, census));
    }
    co_return not_found();
}

Job<Response> check_alarms(Visit& visit) {
    const bool is_local = visit.request.path.contains("local");
    const Census census = co_await visit.census(
        {.depth = management::Depth::Node}, is_local ? NodeId(visit.gateway.about.node) : NodeId());
    if (census.nodes.empty()) co_return unavailable(census.gap);
    json::Array alarms;
    for (const auto& [id, node] : census.nodes)
        if (node.is_disk_full)
            alarms.add(json::Object().add("node", node_name(id.value)).add("resource", "disk"));
    co_return alarms.empty() ? passed()
                             : failed("a disk is full", json::Object().add("alarms", alarms));
}

// The read needs the leader of the queues, and a majority behind it.
Job<Response> check_service(Visit& visit) {
    const Checked<kv::Reply> read = co_await visit.read(api::QueueList{.count = 1});
    co_return read ? passed() : failed(read.error().reason);
}

Job<Response> check_port(Visit& visit) {
    const auto wanted = to_number<uint16_t>(visit.names[0]);
    if (!wanted) co_return bad_request("a port is a number up to 65535");
    const management::Node node = CO_TRY(co_await own_node(visit));
    if (std::ranges::count(node.listeners, *wanted, &management::Listener::port) > 0)
        co_return passed(json::Object().add("port", *wanted));
    const json::Array ports = json::Array::of(node.listeners, &management::Listener::port);
    co_return failed("No active listener",
                     json::Object().add("missing", *wanted).add("ports", ports));
}

Job<Response> check_protocol(Visit& visit) {
    const management::Node node = CO_TRY(co_await own_node(visit));
    const std::string wanted = lower_case(visit.names[0]);
    json::Array missing;
    for (const std::string_view name : http::items_of(wanted)) {
        const bool is_amqp = name == "amqp091" || name == "amqp0-9-1";
        if (std::ranges::count(node.listeners, is_amqp ? "amqp" : name, protocol_of) == 0)
            missing.add(name);
    }
    json::Object more =
        json::Object().add("protocols", json::Array::of(node.listeners, protocol_of));
    co_return missing.empty() ? passed(more)
                              : failed("No active listener", more.add("missing", missing));
}

// Clients expect a list of queues. Here a keyspace has the replicas, so it stands in their place.
Job<Response> check_quorum(Visit& visit) {
    const management::Node node = CO_TRY(co_await own_node(visit));
    if (node.endangered.empty()) co_return passed();
    json::Array all;
    for (const std::string& name : node.endangered)
        if (visit.standing.has(Right::Monitor))
            all.add(json::Object()
                        .add("name", name)
                        .add("readable_name", "keyspace '" + name + "'")
                        .add("virtual_host", "/")
                        .add("type", "quorum"));
    co_return failed("keyspaces would lose their majority if this node stopped",
                     json::Object().add("queues", all));
}

}  // namespace asterias::edge_management
