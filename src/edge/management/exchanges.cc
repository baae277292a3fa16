#include "edge/management/handlers.h"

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

}  // namespace asterias::edge_management
