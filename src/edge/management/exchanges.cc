// The routes for exchanges and their bindings.
#include "edge/management/handlers.h"
#include "proto/amqp/table.h"
#include "proto/http/url.h"

namespace asterias::edge_management {
namespace {

// These have a record only once they have a binding.
constexpr std::pair<std::string_view, std::string_view> kBuiltInExchanges[] = {
    {"", "direct"},           {"amq.direct", "direct"},
    {"amq.fanout", "fanout"}, {"amq.headers", "headers"},
    {"amq.match", "headers"}, {"amq.topic", "topic"}};

json::Object built_in_row(std::string_view name, std::string_view type) {
    json::Object row;
    row.add("name", name).add("type", type).add("durable", true).add("auto_delete", false);
    row.add("internal", false).add("arguments", json::Object());
    return row;
}

json::Object exchange_row(const api::ExchangeRow& exchange) {
    json::Object row;
    row.add("name", queue::Name::of(exchange.name).local).add("type", exchange.type.view());
    row.add("durable", exchange.durable).add("auto_delete", exchange.auto_delete);
    row.add("internal", exchange.internal).add("arguments", json::Raw{exchange.arguments.view()});
    if (exchange.policy) row.add("policy", exchange.policy->view());
    return row;
}

struct Binding {
    queue::Name source;
    std::string destination;
    bool is_to_exchange = false;
    std::string routing_key{}, arguments = "{}";
};
using TakeBinding = std::function<Checked<>(const Binding&)>;

// Escapes as RabbitMQ does, so that the keys in Terraform's state stay valid after a move.
std::string escaped(std::string_view text) {
    std::string out;
    for (const char letter : text)
        out += letter == ' ' ? "+" : letter == '~' ? "%7E" : http::percent_encoded({&letter, 1});
    return out;
}

// Tells the bindings between the same two ends apart. The hash differs from RabbitMQ's.
std::string key_of(const Binding& binding) {
    const Bytes table = amqp::table_from_json(Bytes::copy(binding.arguments)).value_or(Bytes());
    if (table.empty()) return binding.routing_key.empty() ? "~" : escaped(binding.routing_key);
    return escaped(binding.routing_key) + "~" + std::to_string(amqp::fingerprint_of(table));
}

json::Object exported(const Binding& binding) {
    json::Object row;
    row.add("source", binding.source.local).add("destination", binding.destination);
    row.add("destination_type", binding.is_to_exchange ? "exchange" : "queue");
    row.add("routing_key", binding.routing_key).add("arguments", json::Raw{binding.arguments});
    return row;
}

json::Object binding_row(const Binding& binding) {
    return exported(binding)
        .add("vhost", binding.source.host)
        .add("properties_key", key_of(binding));
}

// Every queue is bound to the default exchange with its own name.
Binding default_binding(const queue::Name& queue) {
    return {{queue.host, ""}, queue.local, false, queue.local};
}

// An exchange that does not exist has no bindings.
Job<> bindings_of(Visit& visit, const queue::Name& source, const TakeBinding& take) {
    if (source.local.empty())
        co_return co_await each_queue(visit, [&take](const api::QueueRow& row) {
            return take(default_binding(queue::Name::of(row.name)));
        });
    const Checked<> read = co_await visit.read_rows(
        api::ExchangeBindings{source.full()}, &api::BindingRow::cursor,
        [&](const api::BindingRow& row) {
            return take({source, queue::Name::of(row.destination).local,
                         row.kind.view() == "exchange", row.pattern.str(), row.arguments.str()});
        });
    co_return read || read.error().status == 404 ? Checked<>() : read;
}

Job<> stored_bindings(Visit& visit, const TakeBinding& take) {
    std::vector<queue::Name> sources;
    CO_TRY(co_await each_stored_exchange(visit, [&](const api::ExchangeRow& row) {
        if (row.bindings > 0) sources.push_back(queue::Name::of(row.name));
        return visit.hold(sizeof(queue::Name));
    }));
    for (const queue::Name& source : sources)
        CO_TRY(co_await bindings_of(visit, source, take));
    co_return Checked<>();
}

// Requires: the path has both ends.
Checked<Binding> ends_in(const Visit& visit) {
    const std::string& kind = visit.names[1];
    if (kind != "q" && kind != "e") return not_found();
    return Binding{{visit.vhost.value_or(""), std::string(exchange_in(visit.names[0]))},
                   std::string(kind == "e" ? exchange_in(visit.names[2]) : visit.names[2]),
                   kind == "e"};
}

Job<> bindings_between(Visit& visit, const TakeBinding& take) {
    const Binding ends = CO_TRY(ends_in(visit));
    co_return co_await bindings_of(visit, ends.source, [&](const Binding& one) {
        const bool fits =
            one.destination == ends.destination && one.is_to_exchange == ends.is_to_exchange;
        return fits ? take(one) : Checked<>();
    });
}

// Some clients put the key into the path without escaping it again.
Job<Binding> named_binding(Visit& visit) {
    std::optional<Binding> exact, unescaped;
    CO_TRY(co_await bindings_between(visit, [&](const Binding& one) {
        const std::string key = key_of(one);
        if (key == visit.names[3]) exact = one;
        if (http::percent_decoded(key) == visit.names[3]) unescaped = one;
        return Checked<>();
    }));
    if (!exact && !unescaped) co_return not_found();
    co_return exact ? *exact : *unescaped;
}

template <typename Command>
Command command_for(const Binding& binding) {
    return {.source = binding.source.full(),
            .destination = binding.source.beside(binding.destination),
            .pattern = binding.routing_key,
            .arguments = binding.arguments,
            .is_exchange = binding.is_to_exchange};
}

TakeBinding into(Listing& listing) {
    return
        [&listing](const Binding& one) { return listing.offer(one.destination, binding_row(one)); };
}

Job<Response> list_bindings_to(Visit& visit, bool is_to_exchange) {
    Listing listing = CO_TRY(Listing::of(visit));
    const TakeBinding add = into(listing);
    const std::string& name = visit.names[0];
    if (!is_to_exchange) CO_TRY(add(default_binding({visit.vhost.value_or(""), name})));
    CO_TRY(co_await stored_bindings(visit, [&](const Binding& one) {
        return one.destination == name && one.is_to_exchange == is_to_exchange ? add(one)
                                                                               : Checked<>();
    }));
    co_return co_await listing.finish();
}

}  // namespace

Job<> each_stored_exchange(Visit& visit, Take<api::ExchangeRow> take) {
    co_return co_await visit.read_rows(
        api::ExchangeList{visit.prefix()}, &api::ExchangeRow::name,
        [&](const api::ExchangeRow& item) {
            return visit.sees(queue::Name::of(item.name).host) ? take(item) : Checked<>();
        });
}

Job<> each_exchange(Visit& visit, TakeRow take) {
    Words hosts;
    if (visit.vhost)
        hosts.push_back(*visit.vhost);
    else
        hosts = CO_TRY(co_await all_vhosts(visit));
    for (const std::string& host : hosts) {
        if (!visit.sees(host)) continue;
        for (const auto& [name, type] : kBuiltInExchanges)
            CO_TRY(take({host, std::string(name)}, built_in_row(name, type)));
        if (visit.is_tired()) co_await visit.rest();
    }
    co_return co_await each_stored_exchange(visit, [&take](const api::ExchangeRow& item) {
        const queue::Name name = queue::Name::of(item.name);
        return name.is_reserved() ? Checked<>() : take(name, exchange_row(item));
    });
}

Job<Response> list_exchanges(Visit& visit) {
    Listing listing = CO_TRY(Listing::of(visit));
    CO_TRY(co_await each_exchange(visit, [&listing](const queue::Name& name, json::Object row) {
        return listing.offer(name.local, row.add("vhost", name.host));
    }));
    co_return co_await listing.finish();
}

Job<Response> get_exchange(Visit& visit) {
    const std::string_view local = exchange_in(visit.names[0]);
    for (const auto& [name, type] : kBuiltInExchanges)
        if (name == local)
            co_return single(visit, built_in_row(name, type).add("vhost", visit.vhost));
    const std::string name = visit.full_name(local);
    const kv::Reply first =
        CO_TRY(co_await visit.read(api::ExchangeList{.prefix = name, .count = 1}));
    const auto rows = kv::rows_from_reply<api::ExchangeRow>(first);
    if (rows.empty() || rows[0].name.view() != name) co_return not_found();
    co_return single(visit, exchange_row(rows[0]).add("vhost", visit.vhost));
}

Job<Response> put_exchange(Visit& visit) {
    const json::Value body = CO_TRY(visit.body());
    const std::string type = body.string("type");
    api::ExchangeCreate command{.exchange = visit.full_name(exchange_in(visit.names[0])),
                                .type = type.empty() ? "direct" : type,
                                .arguments = table_in(body, "arguments")};
    command.is_transient = !CO_TRY(flag_in(body, "durable"));
    command.auto_delete = CO_TRY(flag_in(body, "auto_delete"));
    command.is_internal = CO_TRY(flag_in(body, "internal"));
    const kv::Reply is_new = CO_TRY(co_await visit.run(command));
    co_return created_or_kept(is_new.integer != 0);
}

Job<Response> delete_exchange(Visit& visit) {
    if (queue::Name{{}, visit.names[0]}.is_reserved())
        co_return not_authorised("Access refused: a built-in exchange cannot be deleted");
    const api::ExchangeDelete command{.exchange = visit.full_name(visit.names[0]),
                                      .if_unused = visit.parameter("if-unused") == "true"};
    const kv::Reply existed = CO_TRY(co_await visit.run(command));
    if (existed.integer == 0) co_return not_found();
    co_return no_content();
}

Job<Response> list_bindings(Visit& visit) {
    Listing listing = CO_TRY(Listing::of(visit));
    CO_TRY(co_await bindings_of(visit, {}, into(listing)));
    CO_TRY(co_await stored_bindings(visit, into(listing)));
    co_return co_await listing.finish();
}

Job<Response> list_queue_bindings(Visit& visit) { return list_bindings_to(visit, false); }
Job<Response> list_destination_bindings(Visit& visit) { return list_bindings_to(visit, true); }

Job<Response> list_source_bindings(Visit& visit) {
    Listing listing = CO_TRY(Listing::of(visit));
    const queue::Name source{visit.vhost.value_or(""), std::string(exchange_in(visit.names[0]))};
    CO_TRY(co_await bindings_of(visit, source, into(listing)));
    co_return co_await listing.finish();
}

Job<Response> list_bindings_between(Visit& visit) {
    Listing listing = CO_TRY(Listing::of(visit));
    CO_TRY(co_await bindings_between(visit, into(listing)));
    co_return co_await listing.finish();
}

Job<Response> get_binding(Visit& visit) {
    const Binding binding = CO_TRY(co_await named_binding(visit));
    co_return single(visit, binding_row(binding));
}

Job<Response> post_binding(Visit& visit) {
    const json::Value body = CO_TRY(visit.body());
    Binding binding = CO_TRY(ends_in(visit));
    binding.routing_key = body.string("routing_key");
    binding.arguments = table_in(body, "arguments");
    CO_TRY(co_await visit.run(command_for<api::ExchangeBind>(binding)));
    Response response = created_or_kept(true);
    response.headers = "Location: " + http::percent_encoded(binding.destination) + "/" +
                       http::percent_encoded(key_of(binding)) + "\r\n";
    co_return response;
}

Job<Response> delete_binding(Visit& visit) {
    const Binding binding = CO_TRY(co_await named_binding(visit));
    const kv::Reply existed = CO_TRY(co_await visit.run(command_for<api::ExchangeUnbind>(binding)));
    if (existed.integer == 0)
        co_return bad_request(
            "JSON cannot express the arguments of this binding; unbind it over AMQP");
    co_return no_content();
}

Job<> export_bindings(Visit& visit, TakeRow take) {
    co_return co_await stored_bindings(visit, [&take](const Binding& one) {
        return take({one.source.host, one.is_to_exchange ? "" : one.destination}, exported(one));
    });
}

}  // namespace asterias::edge_management
