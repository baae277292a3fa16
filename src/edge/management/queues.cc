#include "edge/management/handlers.h"
#include "wire/errors/kinds.h"

namespace asterias::edge_management {
namespace {

Counts counts_in(const Fields& queue) {
    return {queue.number("put"), queue.number("delivered"), queue.number("acked"),
            queue.number("ready"), queue.number("unacked")};
}

std::optional<PerSecond> observe(Visit& visit, const Fields& queue) {
    return visit.shared.rates.observe(queue.text("name"), counts_in(queue), visit.gateway.now());
}

void add_figure(json::Object& to, const std::string& name, int64_t count, bool has_rate,
                double rate) {
    to.add(name, count);
    if (has_rate) to.add(name + "_details", json::Object().add("rate", json::Fixed{rate, 1}));
}

json::Object definition_of(const Fields& queue) {
    json::Object row;
    row.add("name", queue.name().local).add("durable", queue.flag("durable"));
    row.add("auto_delete", queue.flag("auto_delete")).add("arguments", queue.object("arguments"));
    return row;
}

// Every queue is replicated, but clients compare the type with the one that they have declared.
std::string type_of(const Fields& queue) {
    const std::string type = json::parse_or_null(queue.text("arguments")).string("x-queue-type");
    return type.empty() ? "classic" : type;
}

json::Object queue_row(const edge::Answer& info, const std::optional<PerSecond>& rates) {
    const Fields queue(info.reply);
    json::Object row = definition_of(queue);
    row.add("vhost", queue.name().host).add("type", type_of(queue));
    row.add("exclusive", queue.flag("exclusive")).add("state", "running");
    if (info.evidence.leader) row.add("node", node_name(info.evidence.leader.value));
    for (const std::string_view name : {"policy", "operator_policy"})
        if (queue.has(name)) row.add(name, queue.text(name));
    row.add("effective_policy_definition", queue.object("effective_policy"));
    row.add("consumers", queue.number("consumers")).merge(depths_of(counts_in(queue), rates));
    row.add("messages_delayed", queue.number("delayed"));
    row.add("message_bytes_ready", queue.number("bytes"));
    row.add("message_stats", stats_of(counts_in(queue), rates));
    return row;
}

}  // namespace

Job<> describe_queues(Visit& visit, const Words& names,
                      std::function<Checked<>(const edge::Answer&)> take) {
    for (size_t first = 0; first < names.size(); first += Visit::kAtOnce) {
        std::vector<Words> commands;
        for (size_t i = first; i < std::min(first + Visit::kAtOnce, names.size()); ++i)
            commands.push_back({"QUEUE.INFO", names[i]});
        const std::vector<edge::Answer> answers = co_await visit.read_all(commands);
        for (const edge::Answer& answer : answers) {
            if (errors::is(answer.reply, errors::NotFound)) continue;
            if (answer.failed()) co_return failure_of(answer.reply);
            CO_TRY(take(answer));
            if (visit.is_tired()) co_await visit.rest();
        }
    }
    co_return Checked<>();
}

json::Object depths_of(const Counts& counts, const std::optional<PerSecond>& rates) {
    const PerSecond rate = rates.value_or(PerSecond());
    const bool has = rates.has_value();
    json::Object depths;
    add_figure(depths, "messages", counts.ready + counts.unacked, has, rate.ready + rate.unacked);
    add_figure(depths, "messages_ready", counts.ready, has, rate.ready);
    add_figure(depths, "messages_unacknowledged", counts.unacked, has, rate.unacked);
    return depths;
}

json::Object stats_of(const Counts& counts, const std::optional<PerSecond>& rates) {
    const PerSecond rate = rates.value_or(PerSecond());
    json::Object stats;
    add_figure(stats, "publish", counts.published, rates.has_value(), rate.published);
    add_figure(stats, "deliver_get", counts.delivered, rates.has_value(), rate.delivered);
    add_figure(stats, "ack", counts.acked, rates.has_value(), rate.acked);
    return stats;
}

bool wants_rates(const Visit& visit, const Listing& listing) {
    return visit.parameter("disable_stats") != "true" &&
           (listing.wants("message_stats") || listing.wants("_details"));
}

Job<> each_queue(Visit& visit, Visit::Take take) {
    co_return co_await visit.read_pages(
        {"QUEUE.LIST", "PREFIX", visit.prefix()}, "name", [&](const kv::Reply& item) {
            const queue::Name name = Fields(item).name();
            // The names of reply queues are the only protection of their replies.
            return visit.sees(name.host) && !name.is_for_replies() ? take(item) : Checked<>();
        });
}

Job<std::map<std::string, Totals>> totals_by_vhost(Visit& visit, bool wants_rates) {
    for (bool may_wait = wants_rates;; may_wait = false) {
        std::map<std::string, Totals> all;
        bool lacks_rates = false;
        CO_TRY(co_await each_queue(visit, [&](const kv::Reply& item) {
            const Fields queue(item);
            const std::optional<PerSecond> rates = observe(visit, queue);
            Totals& totals = all[queue.name().host];
            ++totals.queues;
            totals.consumers += queue.number("consumers");
            totals.counts += counts_in(queue);
            totals.rates += rates.value_or(PerSecond());
            lacks_rates |= !rates;
            return Checked<>();
        }));
        if (!lacks_rates || !may_wait) co_return all;
        co_await visit.rest(Rates::kShortestSpan);
    }
}

// The list is the first reading for the rates, and the details of the queues are the second.
Job<Response> list_queues(Visit& visit) {
    Listing listing = CO_TRY(Listing::of(visit));
    Words names;
    bool lacks_rates = false;
    CO_TRY(co_await each_queue(visit, [&](const kv::Reply& item) {
        const Fields queue(item);
        if (!listing.admit(queue.name().local)) return Checked<>();
        lacks_rates |= !observe(visit, queue);
        return visit.hold(names.emplace_back(queue.text("name")).size());
    }));
    if (lacks_rates && wants_rates(visit, listing)) co_await visit.rest(Rates::kShortestSpan);
    CO_TRY(co_await describe_queues(visit, names, [&](const edge::Answer& info) {
        return listing.add(queue_row(info, observe(visit, Fields(info.reply))));
    }));
    co_return co_await listing.finish();
}

Job<> export_queues(Visit& visit, TakeRow take) {
    Words names;
    CO_TRY(co_await each_queue(visit, [&](const kv::Reply& item) {
        return visit.hold(names.emplace_back(Fields(item).text("name")).size());
    }));
    co_return co_await describe_queues(visit, names, [&take](const edge::Answer& info) {
        const Fields queue(info.reply);
        if (queue.flag("exclusive") || queue.name().is_reserved()) return Checked<>();
        return take(queue.name(), definition_of(queue).add("type", type_of(queue)));
    });
}

Job<Response> get_queue(Visit& visit) {
    const Listing listing = CO_TRY(Listing::of(visit));
    const Words names{visit.full_name(visit.names[0])};
    std::optional<edge::Answer> info;
    std::optional<PerSecond> rates;
    for (bool may_wait = wants_rates(visit, listing);; may_wait = false) {
        info.reset();
        CO_TRY(co_await describe_queues(visit, names, [&info](const edge::Answer& answer) {
            info = answer;
            return Checked<>();
        }));
        if (!info) co_return not_found();
        rates = observe(visit, Fields(info->reply));
        if (rates || !may_wait) break;
        co_await visit.rest(Rates::kShortestSpan);
    }
    json::Array consumers;
    if (Fields(info->reply).number("consumers") > 0 && listing.wants("consumer_details"))
        consumers = CO_TRY(co_await consumers_of(visit, names[0]));
    co_return listing.single(queue_row(*info, rates).add("consumer_details", consumers));
}

Job<Response> put_queue(Visit& visit) {
    const json::Value body = CO_TRY(visit.body());
    if (queue::Name{{}, visit.names[0]}.is_reserved())
        co_return not_authorised("Access refused: the prefix 'amq.' is reserved");
    Words command{"QUEUE.CREATE", visit.full_name(visit.names[0]), "ARGUMENTS",
                  table_in(body, "arguments")};
    if (!CO_TRY(flag_in(body, "durable"))) command.emplace_back("TRANSIENT");
    if (CO_TRY(flag_in(body, "auto_delete"))) command.emplace_back("AUTODELETE");
    const kv::Reply is_new = CO_TRY(co_await visit.run(std::move(command)));
    co_return created_or_kept(is_new.integer != 0);
}

Job<Response> delete_queue(Visit& visit) {
    Words command{"QUEUE.DELETE", visit.full_name(visit.names[0])};
    if (visit.parameter("if-unused") == "true") command.emplace_back("IFUNUSED");
    if (visit.parameter("if-empty") == "true") command.emplace_back("IFEMPTY");
    CO_TRY(co_await visit.run(std::move(command)));
    co_return no_content();
}

Job<Response> purge_queue(Visit& visit) {
    CO_TRY(co_await visit.run({"QUEUE.PURGE", visit.full_name(visit.names[0])}));
    co_return no_content();
}

}  // namespace asterias::edge_management
