#include "edge/management/handlers.h"

namespace asterias::edge_management {
namespace {

bool is_of_operator(const Visit& visit) {
    return http::percent_decoded(visit.request.path).value_or("").starts_with("/api/operator-");
}

Words of_kind(Words command, bool of_operator) {
    if (of_operator) command.emplace_back("OPERATOR");
    return command;
}

json::Object policy_row(const Fields& policy) {
    json::Object row;
    row.add("name", policy.name().local).add("pattern", policy.text("pattern"));
    row.add("apply-to", policy.text("apply_to")).add("definition", policy.object("definition"));
    row.add("priority", policy.number("priority"));
    return row;
}

}  // namespace

Job<> each_policy(Visit& visit, bool of_operator, TakeRow take) {
    // The cluster has no policies before its upgrade is finalized.
    if (!is_finalized(visit.gateway)) co_return Checked<>();
    co_return co_await visit.read_pages(
        of_kind({"POLICY.LIST", "PREFIX", visit.prefix()}, of_operator), "name",
        [&](const kv::Reply& item) {
            const queue::Name name = Fields(item).name();
            return visit.sees(name.host) ? take(name, policy_row(Fields(item))) : Checked<>();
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
    const kv::Reply first = CO_TRY(co_await visit.read(
        of_kind({"POLICY.LIST", "PREFIX", name, "COUNT", "1"}, is_of_operator(visit))));
    if (first.items.empty() || Fields(first.items[0]).text("name") != name) co_return not_found();
    co_return single(visit, policy_row(Fields(first.items[0])).add("vhost", visit.vhost));
}

Job<Response> put_policy(Visit& visit) {
    const json::Value body = CO_TRY(visit.body());
    CO_TRY(require(body, {"pattern", "definition"}));
    Words command{"POLICY.SET", visit.full_name(visit.names[0]), body.string("pattern"),
                  table_in(body, "definition")};
    for (const auto& [member, option] :
         {std::pair{"apply-to", "APPLYTO"}, {"priority", "PRIORITY"}})
        if (const std::string value = body.string(member); !value.empty())
            command.insert(command.end(), {option, value});
    const kv::Reply is_new =
        CO_TRY(co_await visit.run(of_kind(std::move(command), is_of_operator(visit))));
    co_return created_or_kept(is_new.integer != 0);
}

Job<Response> delete_policy(Visit& visit) {
    const kv::Reply existed = CO_TRY(co_await visit.run(
        of_kind({"POLICY.DELETE", visit.full_name(visit.names[0])}, is_of_operator(visit))));
    if (existed.integer == 0) co_return not_found();
    co_return no_content();
}

}  // namespace asterias::edge_management
