#include <algorithm>

#include "edge/management/handlers.h"
#include "facet/management/requests.h"
#include "proto/amqp/table.h"

namespace asterias::edge_management {
namespace {

using management::Connection, management::Depth, management::Query;

// The ID of the single active consumer, or 0, by the full name of its queue.
using ActiveConsumers = std::map<Bytes, uint64_t>;

json::Object address_fields(const std::string& prefix, const std::string& text) {
    const port::Address address = port::Address::parse(text).value_or(port::Address());
    return json::Object().add(prefix + "host", address.host).add(prefix + "port", address.port);
}

json::Object connection_row(const Connection& one) {
    const amqp::Table properties = amqp::read_table(one.properties);
    json::Object row;
    row.add("name", one.name).add("node", node_name(one.node)).add("user", one.user);
    row.add("vhost", one.vhost).add("state", one.is_blocked ? "blocked" : "running");
    row.merge(address_fields("", one.local)).merge(address_fields("peer_", one.peer));
    row.add("type", "network").add("protocol", "AMQP 0-9-1").add("ssl", one.is_encrypted);
    row.add("connected_at", one.connected_ms).add("timeout", one.heartbeat_seconds);
    row.add("frame_max", one.frame_bytes_max).add("channel_max", one.channels_max);
    row.add("channels", one.channel_count)
        .add("client_properties", json::Raw{amqp::to_json(properties)});
    if (const amqp::Field* name = amqp::find_field(properties, "connection_name");
        name && name->is_text())
        row.add("user_provided_name", name->value.view());
    return row;
}

json::Object channel_names(const Connection& connection, const management::Channel& channel) {
    json::Object row;
    row.add("name", channel_name(connection, channel.number)).add("number", channel.number);
    row.add("node", node_name(connection.node)).add("user", connection.user);
    return row;
}

json::Object channel_row(const Connection& connection, const management::Channel& channel) {
    json::Object row = channel_names(connection, channel);
    row.add("vhost", connection.vhost).add("state", channel.is_open ? "running" : "closing");
    row.add("connection_details",
            address_fields("peer_", connection.peer).add("name", connection.name));
    row.add("confirm", channel.has_confirms).add("transactional", channel.has_transactions);
    row.add("prefetch_count", channel.prefetch).add("consumer_count", channel.consumer_count);
    row.add("messages_unacknowledged", channel.unacked)
        .add("messages_unconfirmed", channel.unconfirmed);
    return row;
}

json::Object consumer_row(const Connection& connection, const management::Channel& channel,
                          const management::Consumer& consumer, const ActiveConsumers& active) {
    const queue::Name queue = queue::Name::of(consumer.queue);
    json::Object details = channel_names(connection, channel);
    details.add("connection_name", connection.name).merge(address_fields("peer_", connection.peer));
    json::Object row;
    row.add("consumer_tag", consumer.tag).add("channel_details", details);
    row.add("queue", json::Object()
                         .add("name", queue.is_for_replies() ? queue::kReplyQueue : queue.local)
                         .add("vhost", queue.host));
    row.add("ack_required", !consumer.is_no_ack).add("exclusive", consumer.is_exclusive);
    row.add("prefetch_count", consumer.prefetch).add("consumer_timeout", consumer.timeout_ms);
    const bool competes = consumer.candidate != 0;
    const bool waits = competes && active.at(consumer.queue) != consumer.candidate;
    row.add("active", !waits);
    row.add("activity_status", waits ? "waiting" : competes ? "single_active" : "up");
    row.add("arguments", json::Raw{amqp::to_json(amqp::read_table(consumer.arguments))});
    return row;
}

// A list that lacked a node's connections would mislead. One connection is complete by itself.
Job<std::vector<Connection>> find_connections(Visit& visit, Query query) {
    const bool is_single = !query.name.empty();
    Census census = co_await visit.census(std::move(query));
    if (is_single && !census.connections.empty()) co_return std::move(census.connections);
    if (!census.gap.empty()) co_return unavailable(std::move(census.gap));
    if (is_single) co_return not_found();
    CO_TRY(visit.hold(census.connections.size() * sizeof(Connection)));
    co_return std::move(census.connections);
}

// Only the queue's group knows which consumer is active, so this costs a read for each such queue.
Job<ActiveConsumers> find_active(Visit& visit, const std::vector<Connection>& connections) {
    ActiveConsumers active;
    Words queues;
    for (const Connection& connection : connections)
        for (const management::Channel& channel : connection.channels)
            for (const management::Consumer& consumer : channel.consumers) {
                if (consumer.candidate != 0 && visit.sees(connection.vhost) &&
                    active.try_emplace(consumer.queue).second)
                    queues.push_back(consumer.queue.str());
                if (visit.is_tired()) co_await visit.rest();
            }
    CO_TRY(co_await describe_queues(visit, queues, [&active](const DescribedQueue& queue) {
        active[queue.name] = queue.active_consumer.value_or(0);
        return Checked<>();
    }));
    co_return active;
}

Job<> each_consumer(
    Visit& visit, const std::vector<Connection>& connections,
    std::function<Checked<>(const management::Consumer&, const json::Object&)> take) {
    const ActiveConsumers active = CO_TRY(co_await find_active(visit, connections));
    for (const Connection& connection : connections)
        for (const management::Channel& channel : connection.channels)
            for (const management::Consumer& consumer : channel.consumers) {
                if (visit.sees(connection.vhost))
                    CO_TRY(take(consumer, consumer_row(connection, channel, consumer, active)));
                if (visit.is_tired()) co_await visit.rest();
            }
    co_return Checked<>();
}

Job<json::Array> consumer_array(Visit& visit, const std::vector<Connection>& connections) {
    json::Array all;
    CO_TRY(co_await each_consumer(visit, connections, [&](const auto&, const json::Object& row) {
        all.add(row);
        return visit.hold(row.text().size());
    }));
    co_return all;
}

Job<Response> list_matching(Visit& visit, Query query) {
    Listing listing = CO_TRY(Listing::of(visit));
    const std::vector<Connection> all = CO_TRY(co_await find_connections(visit, std::move(query)));
    for (const Connection& one : all) {
        if (listing.admit(one.name)) CO_TRY(listing.add(connection_row(one)));
        if (visit.is_tired()) co_await visit.rest();
    }
    co_return co_await listing.finish();
}

// Only an administrator closes the connections of other users.
Job<Response> close_matching(Visit& visit, Query query) {
    const edge::User& user = visit.user();
    if (!visit.standing.has(Right::Administer)) {
        if (user.is_guest || user.reads_only ||
            (!query.user.empty() && query.user != user.shown_name()))
            co_return not_authorised(std::string(refusal_of(Right::Administer)));
        query.user = user.shown_name();
    }
    query.closing =
        visit.request.header("x-reason").value_or(management::kUsualReason).substr(0, UINT8_MAX);
    const std::vector<Connection> closed =
        CO_TRY(co_await find_connections(visit, std::move(query)));
    const edge::Logins logins(visit.gateway.shard, visit.gateway.options.guard, "management");
    logins.record({edge::AuditEvent::Kind::Change, logins.actor(user, visit.request.peer),
                   "DELETE " + visit.request.path, std::to_string(closed.size()) + " closed"});
    co_return no_content();
}

}  // namespace

Query visible_connections(const Visit& visit, Depth depth) {
    return {
        .depth = depth,
        .user = visit.standing.has(Right::Monitor) ? "" : std::string(visit.user().shown_name()),
        .vhost = visit.vhost.value_or("")};
}

Job<Response> list_connections(Visit& visit) {
    return list_matching(visit, visible_connections(visit, Depth::Connections));
}

Job<Response> list_user_connections(Visit& visit) {
    if (!visit.standing.has(Right::Monitor) && visit.names[0] != visit.user().shown_name())
        co_return not_authorised(std::string(refusal_of(Right::Monitor)));
    co_return co_await list_matching(visit, {.user = visit.names[0]});
}

Job<Response> get_connection(Visit& visit) {
    Query query = visible_connections(visit, Depth::Connections);
    query.name = visit.names[0];
    const std::vector<Connection> found =
        CO_TRY(co_await find_connections(visit, std::move(query)));
    co_return single(visit, connection_row(found[0]));
}

// A path does not end with an empty name, so these filters are never off.
Job<Response> close_connection(Visit& visit) {
    return close_matching(visit, {.name = visit.names[0]});
}
Job<Response> close_user_connections(Visit& visit) {
    return close_matching(visit, {.user = visit.names[0]});
}

Job<Response> list_channels(Visit& visit) {
    Listing listing = CO_TRY(Listing::of(visit));
    Query query = visible_connections(visit, Depth::Channels);
    if (!visit.names.empty()) query.name = visit.names[0];
    const std::vector<Connection> all = CO_TRY(co_await find_connections(visit, std::move(query)));
    for (const Connection& connection : all)
        for (const management::Channel& channel : connection.channels) {
            if (listing.admit(channel_name(connection, channel.number)))
                CO_TRY(listing.add(channel_row(connection, channel)));
            if (visit.is_tired()) co_await visit.rest();
        }
    co_return co_await listing.finish();
}

Job<Response> get_channel(Visit& visit) {
    const std::string& name = visit.names[0];
    Query query = visible_connections(visit, Depth::Consumers);
    query.name = name.substr(0, name.rfind(" ("));
    if (query.name.empty()) co_return not_found();
    std::vector<Connection> found = CO_TRY(co_await find_connections(visit, std::move(query)));
    Connection& connection = found[0];
    std::erase_if(connection.channels, [&](const management::Channel& channel) {
        return channel_name(connection, channel.number) != name;
    });
    if (connection.channels.empty()) co_return not_found();
    const json::Array consumers = CO_TRY(co_await consumer_array(visit, found));
    co_return single(
        visit, channel_row(connection, connection.channels[0]).add("consumer_details", consumers));
}

// As in RabbitMQ, a user sees all consumers of its virtual hosts.
Job<Response> list_consumers(Visit& visit) {
    Listing listing = CO_TRY(Listing::of(visit));
    const std::vector<Connection> all = CO_TRY(co_await find_connections(
        visit, {.depth = Depth::Consumers, .vhost = visit.vhost.value_or("")}));
    CO_TRY(co_await each_consumer(visit, all,
                                  [&listing](const auto& consumer, const json::Object& row) {
                                      return listing.offer(consumer.tag, row);
                                  }));
    co_return co_await listing.finish();
}

Job<json::Array> consumers_of(Visit& visit, const std::string& queue) {
    const Census census = co_await visit.census({.depth = Depth::Consumers,
                                                 .vhost = visit.vhost.value_or(""),
                                                 .queue = Bytes::copy(queue)});
    co_return co_await consumer_array(visit, census.connections);
}

}  // namespace asterias::edge_management
