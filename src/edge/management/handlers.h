// edge/management/handlers.h: the handlers of the routes in door.cc, and what their files share.
// A handler runs after the user's standing and the virtual host of the path have been checked. A
// list covers the virtual host of the path, or else all that the user may see.
#pragma once

#include "edge/management/visit.h"
#include "proto/regex/pattern.h"

namespace asterias::edge_management {

// Builds the answer to a GET, with RabbitMQ's query parameters columns, sort, sort_reverse, page,
// page_size, name and use_regex.
// 1. As in RabbitMQ, `name` filters only a request that has `page`.
// 2. Each call does the work of one row, so the caller can rest between rows.
// Threading: one shard. The visit outlives the listing.
class Listing {
public:
    static Checked<Listing> of(Visit& visit);

    // Whether the answer or its order needs a member whose name contains this text.
    bool wants(std::string_view part) const;
    // Counts an item, and returns whether its row is needed. If so, the caller must add() it,
    // unless the item has been deleted meanwhile.
    bool admit(std::string_view name);
    Checked<> add(const json::Object& row);
    Checked<> offer(std::string_view name, const json::Object& row) {
        return admit(name) ? add(row) : Checked<>();
    }
    Job<Response> finish();
    // The answer for a single object.
    Response single(const json::Object& row) const;

private:
    using Key = std::pair<double, std::string>;

    explicit Listing(Visit& visit) : visit_(visit) {}
    Checked<> read_paging();
    bool is_on_page(uint64_t position) const {
        return page_ == 0 || position / page_size_ + 1 == page_;
    }

    Visit& visit_;
    std::vector<std::string_view> columns_;  // these two point into the request
    std::string_view sort_;
    bool is_reversed_ = false;
    uint64_t page_ = 0, page_size_ = 100;  // page 0 stands for the whole list
    std::string part_of_name_;
    std::optional<regex::Selector> pattern_;
    uint64_t total_ = 0, filtered_ = 0;
    std::multimap<Key, std::string> rows_;  // equal keys keep the order of their arrival
};

// The answer for a single object, with the parameter `columns`.
Checked<Response> single(Visit& visit, const json::Object& row);

using Handler = Job<Response>(Visit&);
// Receives an item as it stands in an export of definitions, without its virtual host.
using TakeRow = std::function<Checked<>(const queue::Name&, json::Object)>;

// queues.cc
Handler list_queues, get_queue, put_queue, delete_queue, purge_queue;
// Calls `take` with the statistics of each visible queue, as QUEUE.LIST gives them.
Job<> each_queue(Visit& visit, Take<api::QueueRow> take);
struct DescribedQueue : api::QueueDetails {
    NodeId leader{};  // the node that has answered, if it is known
};
// Calls `take` with the answer to QUEUE.INFO for each of these queues that still exists.
Job<> describe_queues(Visit& visit, const Words& names, Take<DescribedQueue> take);
Job<> export_queues(Visit& visit, TakeRow take);
struct Totals {
    uint64_t queues = 0;
    int64_t consumers = 0;
    Counts counts{};
    PerSecond rates{};
};
// Sums up the visible queues by their virtual host.
Job<std::map<std::string, Totals>> totals_by_vhost(Visit& visit, bool wants_rates);
bool wants_rates(const Visit& visit, const Listing& listing);
// The members messages, messages_ready and messages_unacknowledged, and the member message_stats.
json::Object depths_of(const Counts& counts, const std::optional<PerSecond>& rates);
json::Object stats_of(const Counts& counts, const std::optional<PerSecond>& rates);

// queues.cc
Handler publish_message, get_messages;

// exchanges.cc
Handler list_exchanges, get_exchange, put_exchange, delete_exchange;
// Calls `take` with each visible exchange that has a record, as EXCHANGE.LIST gives it.
Job<> each_stored_exchange(Visit& visit, Take<api::ExchangeRow> take);
// Includes the built-in exchanges.
Job<> each_exchange(Visit& visit, TakeRow take);
// The path writes the default exchange as amq.default.
inline std::string_view exchange_in(const std::string& name) {
    return name == "amq.default" ? std::string_view() : name;
}

// exchanges.cc. A binding's path has its source, "q" or "e", its destination and its key.
Handler list_bindings, list_queue_bindings, list_source_bindings, list_destination_bindings,
    list_bindings_between, get_binding, post_binding, delete_binding;
// The name is that of the destination queue. Its local part is empty for a binding to an exchange.
Job<> export_bindings(Visit& visit, TakeRow take);

// vhosts.cc
Handler list_vhosts, get_vhost, put_vhost, delete_vhost, put_vhost_limit;
Job<> check_vhost(Visit& visit, const std::string& host);
Job<Words> all_vhosts(Visit& visit);
// The name and the metadata.
Job<json::Object> describe_vhost(Visit& visit, const std::string& host);

// vhosts.cc. The path says whether they are operator policies.
Handler list_policies, get_policy, put_policy, delete_policy;
Job<> each_policy(Visit& visit, bool of_operator, TakeRow take);

// users.cc. The path says whether the permissions are topic permissions.
Handler who_am_i, list_users, get_user, put_user, delete_user, delete_users, list_permissions,
    get_permission, put_permission, delete_permission;
using TakeObject = std::function<Checked<>(std::string_view name, const json::Object&)>;
// Whether this user exists, and has both the tag administrator and the role admin.
bool is_tagged_administrator(const Visit& visit, std::string_view name);
Job<> each_user(Visit& visit, TakeObject take);
Job<> each_permission(Visit& visit, bool of_topics, TakeObject take);

// definitions.cc
Handler export_definitions, import_definitions;

// connections.cc
Handler list_connections, list_user_connections, get_connection, close_connection,
    close_user_connections, list_channels, get_channel, list_consumers;
// The consumers of a queue on the nodes that answer.
Job<json::Array> consumers_of(Visit& visit, const std::string& queue);
// A query for the connections that the user may see.
management::Query visible_connections(const Visit& visit, management::Depth depth);

// cluster.cc
Handler get_overview, get_cluster_name, list_nodes, get_node, check_alarms, check_service,
    check_port, check_protocol, check_quorum;
// The release of RabbitMQ whose API this is. Clients choose their requests by it.
inline constexpr std::string_view kRabbitVersion = "4.2.0";
json::Object versions_of(const edge::Gateway& gateway);

}  // namespace asterias::edge_management
