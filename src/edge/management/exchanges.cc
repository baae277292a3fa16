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

json::Object exchange_row(const Fields& exchange) {
    json::Object row;
    row.add("name", exchange.name().local).add("type", exchange.text("type"));
    for (const std::string_view flag : {"durable", "auto_delete", "internal"})
        row.add(flag, exchange.flag(flag));
    row.add("arguments", exchange.object("arguments"));
    if (exchange.has("policy")) row.add("policy", exchange.text("policy"));
    return row;
}

}  // namespace

Job<> each_stored_exchange(Visit& visit, Visit::Take take) {
    co_return co_await visit.read_pages(
        {"EXCHANGE.LIST", "PREFIX", visit.prefix()}, "name", [&](const kv::Reply& item) {
            return visit.sees(Fields(item).name().host) ? take(item) : Checked<>();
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
    co_return co_await each_stored_exchange(visit, [&take](const kv::Reply& item) {
        const queue::Name name = Fields(item).name();
        return name.is_reserved() ? Checked<>() : take(name, exchange_row(Fields(item)));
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
        CO_TRY(co_await visit.read({"EXCHANGE.LIST", "PREFIX", name, "COUNT", "1"}));
    if (first.items.empty() || Fields(first.items[0]).text("name") != name) co_return not_found();
    co_return single(visit, exchange_row(Fields(first.items[0])).add("vhost", visit.vhost));
}

Job<Response> put_exchange(Visit& visit) {
    const json::Value body = CO_TRY(visit.body());
    const std::string type = body.string("type");
    Words command{"EXCHANGE.CREATE", visit.full_name(exchange_in(visit.names[0])),
                  type.empty() ? "direct" : type, "ARGUMENTS", table_in(body, "arguments")};
    if (!CO_TRY(flag_in(body, "durable"))) command.emplace_back("TRANSIENT");
    if (CO_TRY(flag_in(body, "auto_delete"))) command.emplace_back("AUTODELETE");
    if (CO_TRY(flag_in(body, "internal"))) command.emplace_back("INTERNAL");
    const kv::Reply is_new = CO_TRY(co_await visit.run(std::move(command)));
    co_return created_or_kept(is_new.integer != 0);
}

Job<Response> delete_exchange(Visit& visit) {
    if (queue::Name{{}, visit.names[0]}.is_reserved())
        co_return not_authorised("Access refused: a built-in exchange cannot be deleted");
    Words command{"EXCHANGE.DELETE", visit.full_name(visit.names[0])};
    if (visit.parameter("if-unused") == "true") command.emplace_back("IFUNUSED");
    const kv::Reply existed = CO_TRY(co_await visit.run(std::move(command)));
    if (existed.integer == 0) co_return not_found();
    co_return no_content();
}

}  // namespace asterias::edge_management
