// Virtual hosts, policies, queues and exchanges.
#include <algorithm>
#include <set>

#include "app/apply/owners.h"
#include "app/cli/port_operation.h"
#include "base/ascii.h"
#include "base/text.h"
#include "client/console/text.h"
#include "client/reply_map.h"
#include "facet/queue/api.h"
#include "facet/queue/names.h"
#include "facet/queue/requests.h"
#include "wire/errors/kinds.h"

namespace asterias::app::apply {
namespace {

// Lets the parser of the nodes judge a command.
bool is_accepted(const Words& command, const std::string& field, Mistakes& mistakes) {
    std::vector<Bytes> words;
    for (const std::string& word : std::span(command).subspan(1))
        words.push_back(Bytes::copy(word));
    const auto row = std::ranges::find_if(queue::command_table(), [&](const grammar::Command& one) {
        return one.spec().name == lower_case(command[0]);
    });
    const auto request = queue::read_request(static_cast<queue::Call>(row->spec().call), words);
    if (!request)
        mistakes.push_back({field, std::string(errors::sentence(request.error().context))});
    return request.has_value();
}

queue::Name name_in(const std::string& full) { return queue::Name::of(Bytes::copy(full)); }

std::string json_in(const resp::Value& row, std::string_view field) {
    return sorted_json(json::parse_or_null(text_in(row, field)));
}

Result<> expect_vhost(Cluster& cluster, const Change& change, Mistakes& obstacles) {
    const std::string host = name_in(change.name).host;
    if (!change.wanted || host == queue::kRootHost) return {};
    for (const Named& app : cluster.wanted("app"))
        if (owns(app, "vhost", host)) return {};
    return cluster.expect("vhost", host, "", obstacles);
}

Result<Objects> read_vhosts(const Kind&, Cluster& cluster) {
    Objects all;
    for (const resp::Value& name : TRY(cluster.list(api::VhostList{})))
        all[name.text.str()].is_exported = name.text.view() != queue::kRootHost;
    return all;
}

Result<> expect_empty_vhost(Cluster& cluster, const Change& change, Mistakes& obstacles) {
    if (change.wanted) return {};
    if (!change.present->is_exported) obstacles.push_back({"", "this virtual host is built in"});
    for (const std::string kind : {"queue", "exchange"})
        for (const auto& [name, object] : *TRY(cluster.present(kind)))
            if (name_in(name).host == change.name && !name_in(name).is_reserved() &&
                !std::ranges::count(cluster.deleted[kind], name))
                obstacles.push_back(
                    {"", "it is not empty; add --delete " + kind + "." + shown(name)});
    return {};
}

Words policy_words(const std::string& name, const Object& policy) {
    return api::PolicySet{name, policy["pattern"], policy["definition"],
                          api::unless_empty(policy["apply-to"]),
                          api::unless_empty(policy["priority"])};
}

void check_policy(const Kind&, const std::string& name, Object& policy, Mistakes& mistakes) {
    if (policy.has("pattern") && policy.has("definition"))
        is_accepted(policy_words(name, policy), "", mistakes);
    else
        mistakes.push_back({"", "a policy needs a pattern and a definition"});
}

Result<Objects> read_policies(const Kind&, Cluster& cluster) {
    Objects all;
    for (const resp::Value& row : TRY(cluster.list(api::PolicyList{})))
        all[text_in(row, "name")].values = {{"pattern", text_in(row, "pattern")},
                                            {"definition", json_in(row, "definition")},
                                            {"apply-to", text_in(row, "apply_to")},
                                            {"priority", text_in(row, "priority")}};
    if (!cluster.is_export()) return all;
    if (const auto caps = cluster.list(api::PolicyList{.is_operator = true});
        caps && !caps->empty())
        cluster.leave_out("the operator policies");
    return all;
}

Words queue_words(const std::string& name, const Values& values) {
    PortValues given{{"name", {name}}};
    for (const auto& [key, value] : values)
        given["--" + key] = {value};
    return words_of(grammar::find(queue::command_table(), resp::CommandId::QueueCreate), given)
        .value();
}

void check_queue(const Kind&, const std::string& name, Object& object, Mistakes& mistakes) {
    if (!is_accepted(queue_words(name, {}), "", mistakes)) return;
    for (const auto& one : object.values)
        is_accepted(queue_words(name, {one}), one.first, mistakes);
}

Object queue_of(const Kind& kind, const resp::Value& details) {
    constexpr std::pair<const char*, const char*> kCovered[] = {
        {"max-length", "max-length"}, {"max-length-bytes", "max-bytes"},
        {"message-ttl", "max-age"},   {"delivery-limit", "attempts"},
        {"overflow", "overflow"},     {"dead-letter-exchange", "dead-letter-queue"}};
    Object object;
    for (const Field& field : kind.fields) {
        const std::string value = text_in(details, field.member());
        object.values[field.name] = value.empty() && field.type != Type::Text ? "0" : value;
    }
    object.values["arguments"] = json_in(details, "arguments");
    const json::Value policy = json::parse_or_null(text_in(details, "effective_policy"));
    // A limit below that of the policy is the queue's own.
    for (const auto& [key, field] : kCovered) {
        const std::string value = object[field];
        const std::optional<uint64_t> limit = to_number(value);
        if (policy.has(key) && (limit ? *limit == 0 || *limit >= policy.number(key)
                                      : value.empty() || value == policy.string(key)))
            object.hidden.emplace_back(field);
    }
    const auto row = kv::from_reply<api::QueueDetails>(details);
    object.is_exported = row.durable && !row.exclusive && !row.auto_delete;
    return object;
}

Result<Objects> read_queues(const Kind& kind, Cluster& cluster) {
    Objects all;
    for (const resp::Value& item : TRY(cluster.list(api::QueueList{}))) {
        const auto row = kv::from_reply<api::QueueRow>(item);
        const std::string name = row.name.str();
        Object object;
        if (cluster.needs(kind, name)) {
            const auto details = cluster.ask(api::QueueInfo{name});
            if (!details && details.error().code == Errc::NotFound) continue;
            object = queue_of(kind, TRY(details));
        }
        // If these two were stored, they would change where expired messages go.
        const queue::Name own = name_in(name);
        if (!cluster.wanted(kind.name).contains(name) &&
            object["dead-letter-queue"] == own.beside(own.of_dead_letters()).view()) {
            object.values.erase("dead-letter-queue");
            if (object["arguments"] == "{}") object.values.erase("arguments");
        }
        object.is_exported &= !own.is_reserved();
        object.facts["content"] = count_text(row.ready + row.delayed + row.unacked, "message");
        all[name] = std::move(object);
    }
    return all;
}

struct Binding {
    std::string kind, destination, key, arguments;

    std::string text() const {
        json::Object object;
        object.add(kind, destination).add("key", key);
        if (arguments != "{}") object.add("arguments", json::Raw{arguments});
        return std::move(object).text();
    }
    template <typename Request>
    Words words(const std::string& exchange) const {
        return Request{exchange, destination, key, arguments, kind == "exchange"};
    }
    auto operator<=>(const Binding&) const = default;
};
using Bindings = std::set<Binding>;

Bindings bindings_of(const Object& exchange) {
    Bindings all;
    const json::Value list = json::parse_or_null(exchange["bindings"]);
    for (const json::Value& one : list.items) {
        const std::string kind = one.has("exchange") ? "exchange" : "queue";
        all.insert({kind, one.string(kind), one.string("key"),
                    one.has("arguments") ? sorted_json(one["arguments"]) : "{}"});
    }
    return all;
}

std::string text_of(const Bindings& all) { return "[" + join_text(all, ",", &Binding::text) + "]"; }

Words exchange_words(const std::string& name, const Object& exchange) {
    return api::ExchangeCreate{
        .exchange = name,
        .type = exchange["type"],
        .arguments = exchange.has("arguments") ? exchange["arguments"] : "{}",
        .is_internal = exchange["internal"] == "1"};
}

void check_exchange(const Kind&, const std::string& name, Object& exchange, Mistakes& mistakes) {
    if (!exchange.has("type")) return mistakes.push_back({"", "an exchange needs a type"});
    if (!is_accepted(exchange_words(name, exchange), "", mistakes) || !exchange.has("bindings"))
        return;
    const json::Value list = json::parse_or_null(exchange["bindings"]);
    const auto is_binding = [](const json::Value& one) {
        return one.has("queue") != one.has("exchange") &&
               one["key"].kind < json::Value::Kind::Array &&
               one.items.size() / 2 == size_t{1} + one.has("key") + one.has("arguments");
    };
    if (list.kind != json::Value::Kind::Array || !std::ranges::all_of(list.items, is_binding))
        return mistakes.push_back(
            {"bindings", R"(bindings takes a list such as [{ queue = "mail", key = "order.*" }])"});
    for (const Binding& one : bindings_of(exchange))
        if (is_accepted(one.words<api::ExchangeBind>(name), "bindings", mistakes) &&
            name_in(one.destination).host != name_in(name).host)
            mistakes.push_back(
                {"bindings",
                 "both ends of a binding are in one virtual host; write " +
                     shown(name_in(name).beside(name_in(one.destination).local).str())});
    exchange.values["bindings"] = text_of(bindings_of(exchange));
}

// Clients bind their own queues, so only the destinations that the file names are compared.
Result<> read_bindings(Cluster& cluster, const std::string& name, Object& exchange) {
    const Object described = cluster.wanted("exchange", name);
    const Bindings named = bindings_of(described);
    const Objects& queues = *TRY(cluster.present("queue"));
    Bindings all, compared;
    for (const resp::Value& row : TRY(cluster.list(api::ExchangeBindings{name}, "cursor"))) {
        const Binding one{text_in(row, "kind"), text_in(row, "destination"),
                          text_in(row, "pattern"), json_in(row, "arguments")};
        const bool is_named = std::ranges::any_of(named, [&](const Binding& other) {
            return other.kind == one.kind && other.destination == one.destination;
        });
        const bool lasts = one.kind == "exchange" || (queues.contains(one.destination) &&
                                                      queues.at(one.destination).is_exported);
        const bool is_undone = described.facts.contains("without " + one.text());
        if (described.has("type") ? is_named || is_undone : lasts) compared.insert(one);
        all.insert(one);
    }
    exchange.values["bindings"] = text_of(compared);
    exchange.facts["bindings"] = text_of(all);
    return {};
}

Result<Objects> read_exchanges(const Kind& kind, Cluster& cluster) {
    Objects all;
    for (const resp::Value& row : TRY(cluster.list(api::ExchangeList{}))) {
        const std::string name = text_in(row, "name");
        Object& object = all[name];
        object.values = {{"type", text_in(row, "type")},
                         {"internal", text_in(row, "internal")},
                         {"arguments", json_in(row, "arguments")}};
        object.is_exported = text_in(row, "durable") == "1" && text_in(row, "auto_delete") == "0";
        if (cluster.needs(kind, name)) TRY(read_bindings(cluster, name, object));
        if (!object.is_exported && !bindings_of(object).empty())
            cluster.leave_out("the transient or auto-delete exchange " + shown(name));
    }
    return all;
}

Result<> expect_destinations(Cluster& cluster, const Change& change, Mistakes& obstacles) {
    for (const Binding& one : change.wanted ? bindings_of(*change.wanted) : Bindings())
        TRY(cluster.expect(one.kind, one.destination, "bindings", obstacles));
    return expect_vhost(cluster, change, obstacles);
}

// The new bindings come first, so that no message is without a route in between.
Result<> store_exchange(Cluster& cluster, const Change& change) {
    if (!change.present) TRY(cluster.tell(exchange_words(change.name, *change.wanted)));
    const Bindings wanted = bindings_of(*change.wanted);
    for (const Binding& one : wanted) {
        if (one.kind == "exchange" && !TRY(cluster.present(one.kind))->contains(one.destination))
            TRY(cluster.tell(
                exchange_words(one.destination, cluster.wanted(one.kind).at(one.destination))));
        TRY(cluster.tell(one.words<api::ExchangeBind>(change.name)));
    }
    for (const Binding& one : change.present ? bindings_of(*change.present) : Bindings())
        if (!wanted.contains(one)) TRY(cluster.tell(one.words<api::ExchangeUnbind>(change.name)));
    return {};
}

}  // namespace

Kind vhost_kind() {
    return {.check = [](const Kind&, const std::string& name, Object&,
                        Mistakes& mistakes) { is_accepted(api::VhostCreate{name}, "", mistakes); },
            .read = read_vhosts,
            .find_obstacles = expect_empty_vhost,
            .store = send_name<api::VhostCreate>,
            .remove = send_name<api::VhostDelete>};
}

Kind policy_kind() {
    return {.fields = {{"pattern", Type::Text, std::nullopt},
                       {"definition", Type::Json},
                       {"apply-to", Type::Text, "all"},
                       {"priority", Type::Text, "0"}},
            .refers = true,
            .undone = {"apply-to", "priority"},
            .check = check_policy,
            .read = read_policies,
            .find_obstacles = expect_vhost,
            .store =
                [](Cluster& cluster, const Change& change) {
                    return cluster.tell(policy_words(change.name, *change.wanted));
                },
            .remove = send_name<api::PolicyDelete>};
}

Kind queue_kind() {
    return {.fields = {{"lease", Type::Time, "30000"},
                       {"backoff", Type::Time, "1000"},
                       {"backoff-max", Type::Time, "60000"},
                       {"attempts", Type::Count, "0"},
                       {"dead-letter-queue"},
                       {"max-length", Type::Count, "0"},
                       {"max-bytes", Type::Size, "0"},
                       {"overflow"},
                       {"max-age", Type::Time, "0"},
                       {"dedup-window", Type::Time, "300000"},
                       {"arguments", Type::Json, "", Use::Fixed}},
            .undone = {"lease", "backoff", "backoff-max", "attempts", "max-length", "max-bytes",
                       "max-age", "dedup-window"},
            .check = check_queue,
            .read = read_queues,
            .find_obstacles = expect_vhost,
            .store =
                [](Cluster& cluster, const Change& change) {
                    return cluster.tell(queue_words(change.name, change.changed.values));
                },
            .remove = send_name<api::QueueDelete>};
}

Kind exchange_kind() {
    return {.fields = {{"type", Type::Text, "", Use::Fixed},
                       {"internal", Type::Flag, "0", Use::Fixed},
                       {"arguments", Type::Json, "{}", Use::Fixed},
                       {"bindings", Type::Json, "[]", Use::Adding}},
            .refers = true,
            .undone = {"bindings"},
            .check = check_exchange,
            .read = read_exchanges,
            .find_obstacles = expect_destinations,
            .store = store_exchange,
            .remove = send_name<api::ExchangeDelete>};
}

}  // namespace asterias::app::apply
