#include "facet/definitions/definitions.h"

#include <algorithm>
#include <set>

#include "facet/queue/names.h"
#include "facet/queue/requests.h"
#include "wire/json/document.h"
#include "wire/json/writer.h"

namespace asterias::definitions {
namespace {

using JsonKind = json::Value::Kind;

constexpr std::string_view kExchangeTypes[] = {"direct", "fanout", "topic", "headers"};
constexpr std::string_view kBuiltInExchanges[] = {"amq.direct", "amq.fanout", "amq.topic",
                                                  "amq.headers", "amq.match"};

struct Section {
    const char *member, *kind, *name, *reason;
};
constexpr Section kLeftOut[] = {
    {"users", "user", "name", "passwords are not copied; create it with asterias user add"},
    {"permissions", "permission", "user", "grant it with key patterns, such as --keys '@shop/*'"},
    {"topic_permissions", "topic permission", "user", "routing keys have no rights"},
    {"policies", "policy", "name",
     "policies are not supported; set this with arguments or with asterias queue create:"},
    {"parameters", "parameter", "name",
     "federation, shovels, operator policies and limits of vhosts are not supported"},
    {"global_parameters", "global parameter", "name", "it has no meaning here"},
};

// A large export has more values than one JSON document may have (json-values-max). So each object
// in its arrays is parsed separately, and is replaced by its index in the outer document.
class Export {
public:
    static Result<Export> of(const Bytes& text) {
        Export all;
        std::string outline;
        const std::string_view view = text.view();
        size_t depth = 0, copied = 0;
        bool is_in_array = false;
        for (size_t at = 0; at < view.size(); ++at) {
            const char c = view[at];
            if (c == '"')
                for (++at; at < view.size() && view[at] != '"';)
                    at += view[at] == '\\' ? 2 : 1;
            if (c == '{' || c == '[') ++depth;
            if (depth == 2 && (c == '{' || c == '[')) is_in_array = c == '[';
            if (is_in_array && depth == 3 && c == '{') {
                outline.append(view.substr(copied, at - copied));
                copied = at;
            } else if (is_in_array && depth == 3 && c == '}') {
                outline += json::quoted("#" + std::to_string(all.entries_.size()));
                all.entries_.push_back(text.slice(copied, at + 1 - copied));
                copied = at + 1;
            }
            if ((c == '}' || c == ']') && depth > 0) --depth;
        }
        auto parsed = json::parse(Bytes::copy(outline.append(view.substr(copied))));
        if (!parsed)
            return fail(Errc::InvalidArgument,
                        "it is truncated or not JSON, or has over a million entries");
        all.outline = std::move(*parsed);
        return all;
    }

    template <typename Visit>
    Result<> for_each(const std::string& member, Visit visit) const {
        const JsonKind kind = outline[member].kind;
        if (kind != JsonKind::Null && kind != JsonKind::Array)
            return fail(Errc::InvalidArgument, "'" + member + "' is no array");
        size_t position = 0;
        for (const json::Value& item : outline.array(member)) {
            const std::string which =
                "entry " + std::to_string(++position) + " of '" + member + "'";
            const std::string mark = item.text.str();
            const size_t index =
                mark.starts_with('#') ? std::strtoull(&mark[1], nullptr, 10) : SIZE_MAX;
            if (index >= entries_.size())
                return fail(Errc::InvalidArgument, which + " is no object");
            const auto entry = json::parse(entries_[index]);
            if (!entry) return fail(Errc::InvalidArgument, which + ": " + entry.error().context);
            visit(*entry);
        }
        return {};
    }

    json::Value outline;

private:
    std::vector<Bytes> entries_;
};

// Returns why a node would refuse the command regardless of its state, or an empty string.
std::string refusal_of_entry(queue::Call call, const std::vector<std::string>& command) {
    std::vector<Bytes> words;
    for (size_t i = 1; i < command.size(); ++i)
        words.push_back(Bytes::copy(command[i]));
    const auto request = queue::read_request(call, words);
    if (!request) return request.error().context.substr(std::string_view("ERR ").size());
    if (call != queue::Call::Create && call != queue::Call::CreateExchange) return "";
    if (queue::Name::of(request->step.name).is_reserved()) return "the prefix 'amq.' is reserved";
    const auto text_of = [](const auto& checked) { return checked ? "" : checked.error().text; };
    return call == queue::Call::Create ? text_of(queue::settings_of(request->step.arguments))
                                       : text_of(queue::alternate_of(request->step.arguments));
}

class Planner {
public:
    explicit Planner(std::string vhost) : vhost_(std::move(vhost)) {}

    void add_vhost(const std::string& name) {
        if (name != queue::kRootHost && vhosts_.insert(name).second)
            add({"vhost", "", name, {"VHOST.CREATE", name}}, queue::Call::CreateHost);
    }

    void add_exchange(const json::Value& given) {
        Entry entry = begin("exchange", given);
        if (entry.name.empty() || std::ranges::count(kBuiltInExchanges, entry.name)) return;
        const std::string type = given.string("type");
        entry.command = {"EXCHANGE.CREATE", full_name(entry, entry.name), type};
        if (given.boolean("internal")) entry.command.emplace_back("INTERNAL");
        if (!std::ranges::count(kExchangeTypes, type))
            entry.reason = "the type '" + type + "' is not direct, fanout, topic or headers";
        declare(std::move(entry), given, queue::Call::CreateExchange);
    }

    void add_queue(const json::Value& given) {
        Entry entry = begin("queue", given);
        entry.command = {"QUEUE.CREATE", full_name(entry, entry.name)};
        if (given.string("type").contains("stream") ||
            given["arguments"].string("x-queue-type") == "stream")
            entry.reason = "streams are not supported";
        declare(std::move(entry), given, queue::Call::Create);
    }

    void add_binding(const json::Value& given) {
        Entry entry = begin("binding", given);
        const std::string source = given.string("source"), key = given.string("routing_key");
        const std::string target = given.string("destination");
        const std::string kind = given.string("destination_type");
        if (source.empty() && key == target && !key.empty()) return;  // the default binding
        entry.name = source + " -> " + target + (key.empty() ? "" : " (" + key + ")");
        entry.command = {"EXCHANGE.BIND", full_name(entry, source), full_name(entry, target), key};
        if (kind == "exchange") entry.command.emplace_back("EXCHANGE");
        add_arguments(entry, given);
        for (const auto& [end, name] : {std::pair{kind, target}, {"exchange", source}})
            if (refused_.contains(end + " " + full_name(entry, name)) ||
                (end == "exchange" && name.starts_with("amq.") &&
                 !std::ranges::count(kBuiltInExchanges, name)))
                entry.reason = "the " + end + " '" + name + "' is not imported";
        if (kind != "queue" && kind != "exchange")
            entry.reason = "its destination_type is neither queue nor exchange";
        add(std::move(entry), queue::Call::Bind);
    }

    void leave_out(const Section& section, const json::Value& given) {
        const bool is_global = std::string_view(section.kind) == "user" ||
                               std::string_view(section.kind).starts_with("global");
        const std::string component = given.string("component");
        entries.push_back(
            {.kind = section.kind,
             .vhost = is_global ? "" : vhost_of(given),
             .name = component + (component.empty() ? "" : " ") + given.string(section.name),
             .reason = section.reason});
        if (given.has("definition"))
            entries.back().reason += " " + json::document_of(given["definition"]) + " for '" +
                                     given.string("pattern") + "'";
    }

    std::vector<Entry> entries;

private:
    std::string vhost_of(const json::Value& given) const {
        return given.has("vhost") ? given.string("vhost") : vhost_;
    }

    static std::string full_name(const Entry& entry, const std::string& local) {
        return queue::Name{entry.vhost, local}.full().str();
    }

    Entry begin(const char* kind, const json::Value& given) {
        add_vhost(vhost_of(given));
        return {kind, vhost_of(given), given.string("name")};
    }

    // Some RabbitMQ versions write an empty table as an empty array.
    static void add_arguments(Entry& entry, const json::Value& given) {
        const json::Value& arguments = given["arguments"];
        const bool is_empty = arguments.items.empty() && arguments.text.empty();
        entry.command.emplace_back("ARGUMENTS");
        entry.command.push_back(is_empty ? json::Object().text() : json::document_of(arguments));
    }

    void declare(Entry entry, const json::Value& given, queue::Call call) {
        add_arguments(entry, given);
        if (given.string("durable") == "false") entry.command.emplace_back("TRANSIENT");
        if (given.boolean("auto_delete")) entry.command.emplace_back("AUTODELETE");
        const std::string thing = entry.kind + " " + entry.command[1];
        if (!add(std::move(entry), call)) refused_.insert(thing);
    }

    bool add(Entry entry, queue::Call call) {
        if (entry.reason.empty()) entry.reason = refusal_of_entry(call, entry.command);
        if (!entry.reason.empty()) entry.command.clear();
        return entries.emplace_back(std::move(entry)).reason.empty();
    }

    const std::string vhost_;  // the default for entries without a vhost
    std::set<std::string> vhosts_, refused_;
};

}  // namespace

Result<std::vector<Entry>> read(const Bytes& text, const Choice& choice) {
    const std::string& vhost = choice.vhost;
    const Export all = TRY(Export::of(text));
    const json::Value& outline = all.outline;
    if (!outline.has("queues") && !outline.has("exchanges") && !outline.has("vhosts") &&
        !outline.has("bindings"))
        return fail(Errc::InvalidArgument,
                    "it has no vhosts, exchanges, queues or bindings; make the file with "
                    "rabbitmqctl export_definitions");
    if (!vhost.empty() && outline.has("vhosts"))
        return fail(Errc::InvalidArgument,
                    "it is the export of a whole broker, and --vhost is for that of one vhost");
    const std::string named = vhost.empty() ? outline.string("original_vhost_name") : vhost;
    Planner plan(named.empty() ? std::string(queue::kRootHost) : named);
    if (!named.empty()) plan.add_vhost(named);
    using Given = const json::Value&;
    TRY(all.for_each("vhosts", [&plan](Given one) { plan.add_vhost(one.string("name")); }));
    TRY(all.for_each("exchanges", [&plan](Given one) { plan.add_exchange(one); }));
    TRY(all.for_each("queues", [&plan](Given one) { plan.add_queue(one); }));
    TRY(all.for_each("bindings", [&plan](Given one) { plan.add_binding(one); }));
    for (const Section& section : kLeftOut)
        TRY(all.for_each(section.member, [&](Given one) { plan.leave_out(section, one); }));
    return std::move(plan.entries);
}

}  // namespace asterias::definitions
