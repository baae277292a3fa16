#include "edge/management/handlers.h"

namespace asterias::edge_management {
namespace {

bool is_of_operator(const Visit& visit) {
    return http::percent_decoded(visit.request.path).value_or("").starts_with("/api/operator-");
}

json::Object policy_row(const api::PolicyRow& policy) {
    json::Object row;
    row.add("name", queue::Name::of(policy.name).local).add("pattern", policy.pattern.view());
    row.add("apply-to", policy.apply_to.view());
    row.add("definition", json::Raw{policy.definition.view()}).add("priority", policy.priority);
    return row;
}

}  // namespace

Job<> each_policy(Visit& visit, bool of_operator, TakeRow take) {
    // The cluster has no policies before its upgrade is finalized.
    if (!is_finalized(visit.gateway)) co_return Checked<>();
    const api::PolicyList list{.prefix = visit.prefix(), .is_operator = of_operator};
    co_return co_await visit.read_rows(
        list, &api::PolicyRow::name, [&](const api::PolicyRow& item) {
            const queue::Name name = queue::Name::of(item.name);
            return visit.sees(name.host) ? take(name, policy_row(item)) : Checked<>();
        });
}

Job<Response> list_policies(Visit& visit) {
    Listing listing = CO_TRY(Listing::of(visit));
    CO_TRY(co_await each_policy(visit, is_of_operator(visit),
                                [&listing](const queue::Name& name, json::Object row) {
                                    return listing.offer(name.local, row.add("vhost", name.host));
                                }));
    co_return co_await listing.finish();
}

Job<Response> get_policy(Visit& visit) {
    const std::string name = visit.full_name(visit.names[0]);
    const api::PolicyList list{.prefix = name, .count = 1, .is_operator = is_of_operator(visit)};
    const kv::Reply first = CO_TRY(co_await visit.read(list));
    const auto rows = kv::rows_from_reply<api::PolicyRow>(first);
    if (rows.empty() || rows[0].name.view() != name) co_return not_found();
    co_return single(visit, policy_row(rows[0]).add("vhost", visit.vhost));
}

Job<Response> put_policy(Visit& visit) {
    const json::Value body = CO_TRY(visit.body());
    CO_TRY(require(body, {"pattern", "definition"}));
    api::PolicySet command{.name = visit.full_name(visit.names[0]),
                           .pattern = body.string("pattern"),
                           .definition = table_in(body, "definition"),
                           .is_operator = is_of_operator(visit)};
    if (const std::string kind = body.string("apply-to"); !kind.empty()) command.apply_to = kind;
    if (const std::string text = body.string("priority"); !text.empty()) command.priority = text;
    const kv::Reply is_new = CO_TRY(co_await visit.run(command));
    co_return created_or_kept(is_new.integer != 0);
}

Job<Response> delete_policy(Visit& visit) {
    const api::PolicyDelete command{visit.full_name(visit.names[0]), is_of_operator(visit)};
    const kv::Reply existed = CO_TRY(co_await visit.run(command));
    if (existed.integer == 0) co_return not_found();
    co_return no_content();
}

}  // namespace asterias::edge_management
