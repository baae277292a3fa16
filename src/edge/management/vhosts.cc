// The routes for virtual hosts and their policies.
#include "edge/management/handlers.h"
#include "facet/queue/limits.def"
#include "wire/errors/kinds.h"

namespace asterias::edge_management {
namespace {

// A member that `given` lacks keeps its stored value.
json::Object metadata_of(const json::Value& stored, const json::Value& given = {}) {
    std::string type = given.string("default_queue_type");
    if (type.empty() || type == "undefined") type = stored.string("default_queue_type");
    json::Object metadata;
    metadata.add("description", (given.has("description") ? given : stored).string("description"))
        .add("tags", json::Array::of(tags_in(given.has("tags") ? given : stored)));
    metadata.add("default_queue_type", type.empty() || type == "undefined" ? "classic" : type);
    return metadata;
}

Job<json::Object> vhost_row(Visit& visit, const std::string& host, const Totals& totals,
                            bool has_rates) {
    const auto rates = has_rates ? std::optional(totals.rates) : std::nullopt;
    json::Object row = CO_TRY(co_await describe_vhost(visit, host));
    row.add("tracing", false).merge(depths_of(totals.counts, rates));
    row.add("message_stats", stats_of(totals.counts, rates));
    co_return row;
}

// Deletes what the virtual host contains now. Returns false if a connection still owns a queue.
Job<bool> empty_vhost(Visit& visit) {
    std::vector<resp::Request> commands;
    const Take<api::QueueRow> delete_queue_row = [&](const api::QueueRow& row) {
        commands.push_back(api::QueueDelete{queue::Name::of(row.name).full()});
        return visit.hold(kv::to_reply(row).content_bytes());
    };
    CO_TRY(co_await visit.read_rows(api::QueueList{visit.prefix()}, &api::QueueRow::name,
                                    delete_queue_row));
    CO_TRY(co_await each_stored_exchange(visit, [&](const api::ExchangeRow& row) {
        const queue::Name name = queue::Name::of(row.name);
        if (!name.is_reserved()) commands.push_back(api::ExchangeDelete{name.full()});
        return visit.hold(kv::to_reply(row).content_bytes());
    }));
    for (const bool of_operator : {false, true})
        CO_TRY(co_await each_policy(
            visit, of_operator, [&](const queue::Name& name, const json::Object&) {
                commands.push_back(api::PolicyDelete{name.full(), of_operator});
                return Checked<>();
            }));
    bool is_empty = true;
    for (std::span rest(commands); !rest.empty();) {
        const auto some = rest.first(std::min(rest.size(), Visit::kAtOnce));
        rest = rest.subspan(some.size());
        const std::vector<edge::Answer> answers = co_await visit.run_all(some);
        for (const edge::Answer& answer : answers) {
            is_empty &= !errors::is(answer.reply, errors::Locked);
            if (answer.failed() && !errors::is(answer.reply, errors::Locked, errors::NotFound))
                co_return failure_of(answer.reply);
        }
    }
    co_return is_empty;
}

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

// The default exchange exists exactly if its virtual host does.
Job<> check_vhost(Visit& visit, const std::string& host) {
    if (host == queue::kRootHost) co_return Checked<>();
    if (host.empty() || host.size() > queue::kNameBytesMax) co_return not_found();
    const Checked<kv::Reply> found =
        co_await visit.read(api::ExchangeBindings{queue::Name{host, ""}.full()});
    if (found) co_return Checked<>();
    if (found.error().status != 404) co_return std::unexpected(found.error());
    co_return std::unexpected(Failure{404, "not_found", "vhost_not_found"});
}

Job<Words> all_vhosts(Visit& visit) {
    Words hosts;
    const auto take = [&](const kv::Reply& name) -> Checked<Bytes> {
        TRY(visit.hold(hosts.emplace_back(name.text.view()).size()));
        return name.text;
    };
    CO_TRY(co_await visit.read_pages(api::VhostList{}, take));
    co_return hosts;
}

// A virtual host that is deleted meanwhile has no metadata.
Job<json::Object> describe_vhost(Visit& visit, const std::string& host) {
    const Checked<kv::Reply> reply = co_await visit.read(api::VhostGetMeta{host});
    if (!reply && reply.error().status != 404) co_return std::unexpected(reply.error());
    const json::Value stored = reply ? json::parse_or_null(reply->text.view()) : json::Value();
    const json::Object metadata = metadata_of(stored);
    co_return json::Object().add("name", host).merge(metadata).add("metadata", metadata);
}

Job<Response> list_vhosts(Visit& visit) {
    Listing listing = CO_TRY(Listing::of(visit));
    const bool has_rates = wants_rates(visit, listing);
    const Words hosts = CO_TRY(co_await all_vhosts(visit));
    std::map<std::string, Totals> totals;
    visit.sees_all_vhosts = visit.standing.has(Right::Monitor);
    if (listing.wants("message")) totals = CO_TRY(co_await totals_by_vhost(visit, has_rates));
    for (const std::string& host : hosts) {
        if (visit.is_tired()) co_await visit.rest();
        if (!visit.sees(host) || !listing.admit(host)) continue;
        const json::Object row = CO_TRY(co_await vhost_row(visit, host, totals[host], has_rates));
        CO_TRY(listing.add(row));
    }
    co_return co_await listing.finish();
}

Job<Response> get_vhost(Visit& visit) {
    const Listing listing = CO_TRY(Listing::of(visit));
    const bool has_rates = wants_rates(visit, listing);
    const std::string host = visit.vhost.value_or("");
    auto totals = CO_TRY(co_await totals_by_vhost(visit, has_rates));
    const json::Object row = CO_TRY(co_await vhost_row(visit, host, totals[host], has_rates));
    co_return listing.single(row);
}

Job<Response> put_vhost(Visit& visit) {
    const json::Value body = CO_TRY(visit.body());
    const std::string& host = visit.names[0];
    if (CO_TRY(flag_in(body, "tracing"))) co_return bad_request("tracing is not supported");
    if (body.string("default_queue_type") == "stream")
        co_return bad_request("streams are not supported");
    const kv::Reply is_new = CO_TRY(co_await visit.run(api::VhostCreate{host}));
    json::Value stored;
    if (is_new.integer == 0) {
        const kv::Reply reply = CO_TRY(co_await visit.read(api::VhostGetMeta{host}));
        stored = json::parse_or_null(reply.text.view());
    }
    const std::string metadata = metadata_of(stored, body).text();
    const bool is_plain = metadata == metadata_of({}).text();
    if (!is_plain || is_new.integer == 0)
        CO_TRY(co_await visit.run(api::VhostSetMeta{host, is_plain ? "{}" : metadata}));
    co_return created_or_kept(is_new.integer != 0);
}

// As in RabbitMQ, the contents go with the virtual host. That takes several commands, so after a
// failure the request has to be sent again. The first attempt shows that the user has the right.
Job<Response> delete_vhost(Visit& visit) {
    constexpr int kRounds = 30;
    const std::string host = visit.vhost.value_or("");
    if (host == queue::kRootHost) co_return bad_request("the vhost '/' cannot be deleted");
    const management::Query closing{.vhost = host, .closing = "vhost '" + host + "' is deleted"};
    Checked<kv::Reply> deleted = co_await visit.run(api::VhostDelete{host});
    for (int round = 0; !deleted && deleted.error().status == 400 && round < kRounds; ++round) {
        co_await visit.census(closing);
        const bool is_empty = CO_TRY(co_await empty_vhost(visit));
        if (!is_empty) co_await visit.rest(milliseconds(250));
        deleted = co_await visit.run(api::VhostDelete{host});
    }
    CO_TRY(deleted);
    co_await visit.census(closing);
    co_return no_content();
}

// A negative value means that there is no limit.
Job<Response> put_vhost_limit(Visit& visit) {
    if (CO_TRY(visit.body()).string("value").starts_with('-')) co_return no_content();
    co_return bad_request(
        "limits of virtual hosts are not supported; use connections-max of a user, or a quota "
        "of the queues");
}

Job<> each_policy(Visit& visit, bool of_operator, TakeRow take) {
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
    // RabbitMQ replaces the whole policy.
    api::PolicySet command{.name = visit.full_name(visit.names[0]),
                           .pattern = body.string("pattern"),
                           .definition = table_in(body, "definition"),
                           .apply_to = "all",
                           .priority = "0",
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
