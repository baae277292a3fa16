#include "edge/http/openapi.h"

#include <algorithm>
#include <cstdlib>
#include <ranges>

#include "base/ascii.h"
#include "base/check.h"
#include "edge/shared/api.h"
#include "edge/shared/rows.h"
#include "facet/all/tables.h"
#include "facet/names/api.h"
#include "facet/queue/api.h"
#include "facet/topic_commands/api.h"
#include "proto/http/message.h"
#include "proto/resp/command_info.h"
#include "wire/json/document.h"
#include "wire/json/writer.h"

namespace asterias::edge_http {
namespace {

using json::Array, json::Object;
using Texts = std::vector<std::string_view>;

Texts parts_of(std::string_view text, char separator) {
    Texts parts;
    for (const auto part : std::views::split(text, separator))
        if (!part.empty()) parts.emplace_back(part);
    return parts;
}

// A line "WORDS: TYPE -- TEXT" of an openapi.txt file, with the lines indented below it.
struct OutlineLine {
    Texts words;
    std::string type, text;
    std::vector<OutlineLine> below{};
    bool is_required = false;

    Object described(const char* field = "description") const {
        return text.empty() ? Object() : Object().add(field, text);
    }
};

void read_outline(std::string_view text, std::vector<OutlineLine>& top) {
    for (std::string_view line : parts_of(text, '\n')) {
        std::vector<OutlineLine>* level = &top;
        OutlineLine* above = nullptr;
        while (take_prefix(line, "  "))
            level = &(above = &level->back())->below;
        if (line.starts_with('#')) continue;
        if (above && take_prefix(line, ">")) {
            above->text.append("\n").append(line.substr(line.empty() ? 0 : 1));
            continue;
        }
        std::string_view type = http::cut(line, " -- ");
        const std::string_view words = http::cut(type, ": ");
        level->push_back({parts_of(words, ' '), std::string(type), std::string(line)});
    }
}

// Describes a type of core/store/reply/typed.h in the notation of the outlines.
struct ReplyOutliner {
    template <typename T>
    void describe() {
        if constexpr (std::same_as<T, kv::Reply>) {
            line.type = "any";
        } else if constexpr (std::integral<T>) {
            line.type = std::same_as<T, bool> ? "(0|1)" : "integer";
        } else if constexpr (std::same_as<T, Bytes> || std::same_as<T, std::string>) {
            line.type = std::same_as<T, Bytes> ? "Bytes" : "string";
        } else if constexpr (kv::typed::kListKind<T> != kv::Reply::Kind::Array) {
            line.type =
                kv::typed::kListKind<T> == kv::Reply::Kind::Map ? "object" : "Bytes|null[][]";
        } else if constexpr (requires { typename T::value_type; }) {
            using Item = typename T::value_type;
            describe<Item>();
            if (std::same_as<T, kv::IfSet<Item>>)
                line.is_required = false;
            else
                line.type += std::same_as<T, std::optional<Item>> ? "|null" : "[]";
        } else {
            line.type = "object";
            T().visit_fields(*this);
        }
    }
    template <typename... Members>
    void operator()(std::string_view names, const Members&...) {
        (add_field(names).template describe<Members>(), ...);
    }
    ReplyOutliner add_field(std::string_view& names) {
        line.below.push_back({{kv::typed::take_name(names)}, "", "", {}, requires_fields});
        return {line.below.back(), requires_fields};
    }

    OutlineLine& line;
    bool requires_fields;
};

// The structs that an outline may name.
constexpr std::pair<std::string_view, void (ReplyOutliner::*)()> kReplyStructs[] = {
    {"FeedEvent", &ReplyOutliner::describe<api::FeedEvent>},
    {"FeedPage", &ReplyOutliner::describe<api::FeedPage>},
    {"QueueDetails", &ReplyOutliner::describe<api::QueueDetails>},
    {"QueueMessage", &ReplyOutliner::describe<api::QueueMessage>},
    {"ExchangeRow", &ReplyOutliner::describe<api::ExchangeRow>},
    {"BindingRow", &ReplyOutliner::describe<api::BindingRow>},
    {"PolicyRow", &ReplyOutliner::describe<api::PolicyRow>},
    {"TopicRow", &ReplyOutliner::describe<api::TopicRow>},
    {"TopicDetails", &ReplyOutliner::describe<api::TopicDetails>},
    {"TopicGroupRow", &ReplyOutliner::describe<api::TopicGroupRow>},
    {"TopicPage", &ReplyOutliner::describe<api::TopicPage<>>},
    {"InstanceRow", &ReplyOutliner::describe<api::InstanceRow>},
    {"InstancePage", &ReplyOutliner::describe<api::InstancePage<>>},
    {"InstanceChanges", &ReplyOutliner::describe<api::InstanceChanges<>>},
    {"ServicePage", &ReplyOutliner::describe<api::ServicePage<>>},
};

// Gives the fields of a struct the descriptions and the narrower types that an outline states.
void refine_fields(OutlineLine& derived, const std::vector<OutlineLine>& stated) {
    for (const OutlineLine& line : stated)
        for (const std::string_view name : line.words) {
            OutlineLine* field = nullptr;
            for (OutlineLine& one : derived.below)
                if (one.words[0] == name) field = &one;
            CHECK(field, "an outline names only fields that the struct has");
            field->text = line.text;
            if (line.type.empty()) {
                refine_fields(*field, line.below);
            } else {
                field->type = line.type;
                field->below = line.below;
            }
        }
}

// Replaces each type api::NAME with an object that has the fields of that struct.
void expand_replies(std::vector<OutlineLine>& lines) {
    for (OutlineLine& line : lines) {
        expand_replies(line.below);
        std::string_view type = line.type;
        if (!take_prefix(type, "api::")) continue;
        OutlineLine derived{line.words, "", line.text};
        ReplyOutliner outliner{derived, type.contains('*')};
        for (const auto& [name, describe] : kReplyStructs)
            if (name == type.substr(0, type.find_first_of("*["))) (outliner.*describe)();
        CHECK(!derived.type.empty(), "kReplyStructs lists each struct that an outline names");
        if (type.ends_with("[]")) derived.type += "[]";
        refine_fields(derived, line.below);
        line = std::move(derived);
    }
}

Object object_in(std::string_view text) {
    const json::Value value = json::parse(Bytes::copy(text)).value();
    Object object;
    for (size_t i = 0; i < value.items.size(); i += 2)
        object.add(value.items[i].text.view(), json::Raw{json::document_of(value.items[i + 1])});
    return object;
}

Object reference_to(std::string_view section, std::string_view name) {
    return Object().add("$ref",
                        std::string("#/components/").append(section).append("/").append(name));
}

// Removes the star that marks a name as required.
bool take_star(std::string_view& name) {
    return name.ends_with('*') && (name.remove_suffix(1), true);
}

// Returns the JSON Schema of a type. `members` describe the object, or each object of an array.
Object schema_of_type(std::string_view type, const Object& members = {}) {
    if (type == "any" || type.empty()) return {};
    if (type.ends_with("[]"))
        return Object()
            .add("type", "array")
            .add("items", schema_of_type(type.substr(0, type.size() - 2), members));
    if (type.starts_with('(')) {
        Array choices;
        for (const std::string_view choice : parts_of(type.substr(1, type.size() - 2), '|'))
            to_number(choice) ? choices.add(json::Raw{choice}) : choices.add(choice);
        return Object().add("enum", choices);
    }
    const Texts types = parts_of(type, '|');
    if (type == lower_case(type))
        return (types.size() > 1 ? Object().add("type", Array::of(types))
                                 : Object().add("type", type))
            .merge(members);
    if (types.size() == 1) return reference_to("schemas", type).merge(members);
    return Object().add("anyOf", Array::of(types, [](auto one) { return schema_of_type(one); }));
}

Object schema_of(const OutlineLine& line) {
    Object properties, members;
    Array required;
    for (const OutlineLine& member : line.below)
        for (std::string_view name : member.words) {
            if (take_star(name) || member.is_required) required.add(name);
            properties.add(name, member.described().merge(schema_of(member)));
        }
    if (!required.empty()) members.add("required", required);
    if (!properties.empty()) members.add("properties", properties);
    std::string_view more = line.type;
    const Object schema = schema_of_type(http::cut(more, " "), members);
    return more.empty() ? schema : object_in(more).merge(schema);
}

Object parameter_of(std::string_view place, std::string_view name, const Object& rest) {
    Object parameter;
    if (take_star(name)) parameter.add("required", true);
    return parameter.add("name", name).add("in", place).merge(rest);
}

// The line's last two words are the parameter's location (such as "query") and its name.
Object parameter_of(const OutlineLine& line) {
    return parameter_of(line.words.end()[-2], line.words.back(),
                        line.described().add("schema", schema_of(line)));
}

// Returns the OpenAPI description of a response or of a request body.
Object message_of(const OutlineLine& line) {
    if (line.type.starts_with('@')) return reference_to("responses", line.type.substr(1));
    Object message = line.described(), headers, content;
    for (std::string_view part : parts_of(line.type, ' ')) {
        if (take_prefix(part, "+")) {
            headers.add(part, reference_to("headers", part));
            continue;
        }
        const std::string_view media =
            part.contains('/') ? http::cut(part, "=") : "application/json";
        content.add(media, part.empty() ? Object() : Object().add("schema", schema_of_type(part)));
    }
    if (!headers.empty()) message.add("headers", headers);
    return content.empty() ? message : message.add("content", content);
}

Object schema_of(const grammar::Argument& argument, bool is_query) {
    using grammar::Kind;
    const grammar::Type& type = argument.type;
    if (!type.choices.empty()) return schema_of_type("(" + std::string(type.choices) + ")");
    if (type.is_number()) {
        Object schema = schema_of_type("integer").add("minimum", type.least);
        if (type.most < INT64_MAX) schema.add("maximum", type.most);
        if (argument.traits.by_default || argument.traits.omits_zero)
            schema.add("default", argument.traits.by_default.value_or(0));
        return schema;
    }
    if (type.kind == Kind::Switch) return schema_of_type("boolean");
    if (is_query) return schema_of_type("string");
    if (type.kind == Kind::Pair)
        return schema_of_type("object").add("additionalProperties",
                                            schema_of_type("string|number|boolean"));
    if (argument.repeats() && !argument.is_option())
        return schema_of_type("string|array").add("items", schema_of_type("string"));
    return schema_of_type(type.kind == Kind::Json   ? "any"
                          : type.kind == Kind::Text ? "string"
                                                    : "object|string");
}

// Adds what a command table says about an operation. Returns its request body, if it has one.
Object describe_command(const grammar::Command& command, Array& parameters) {
    const bool is_query = command.method() == "GET" || command.has_body();
    Object properties;
    Array required;
    for (const grammar::Argument* argument : command.arguments()) {
        const std::string name = argument->member();
        if (name.empty()) continue;
        const bool is_required = !argument->is_option() && !argument->traits.by_default;
        std::string help(argument->help);
        if (argument->type.kind == grammar::Kind::Pair) help += ", as a member of a JSON object";
        Object described = Object().add("description", help);
        const Object schema = schema_of(*argument, is_query);
        if (is_required) required.add(name);
        if (is_query)
            parameters.add(parameter_of("query", is_required ? name + "*" : name,
                                        described.add("schema", schema)));
        else
            properties.add(name, described.merge(schema));
    }
    if (is_query) return command.has_body() ? message_of({{}, "*/*", ""}) : Object();
    const Object schema =
        schema_of_type("object").add("required", required).add("properties", properties);
    return Object()
        .add("required", true)
        .add("content", Object().add("application/json", Object().add("schema", schema)));
}

void add_example(const OutlineLine& line, Object& examples) {
    examples.add(line.text, json::Raw{line.words[1]});
}

// `command` is null if the route belongs to no command of a command table.
// All operations of a path share the parameters in that path, which its first operation lists.
Object path_item_of(const OutlineLine& first) {
    Array parameters;
    for (const OutlineLine& part : first.below)
        if (part.words[0] == "path") parameters.add(parameter_of(part));
    return parameters.empty() ? Object() : Object().add("parameters", parameters);
}

Object operation_of(const OutlineLine& line, const grammar::Command* command) {
    Object operation = line.described("summary").add("operationId", line.words[2]);
    Object body, responses, examples;
    Array parameters;
    if (command) {
        operation.add("summary", command->spec().summary);
        body = describe_command(*command, parameters);
    }
    for (const std::string_view name : parts_of(line.type, ' '))
        parameters.add(reference_to("parameters", name));
    bool has_default = false;
    for (const OutlineLine& part : line.below) {
        const std::string_view word = part.words[0];
        has_default |= word == "default";
        if (word == "note")
            operation.merge(part.described());
        else if (word == "json")
            operation.merge(object_in(part.type));
        else if (word == "example")
            add_example(part, examples);
        else if (word.starts_with("body"))
            body = message_of(part).add("required", word.ends_with('*'));
        else if (word == "default" || to_number(word))
            responses.add(word, message_of(part));
        else if (word != "path")
            parameters.add(parameter_of(part));
    }
    if (!has_default) responses.add("default", reference_to("responses", "Problem"));
    if (!parameters.empty()) operation.add("parameters", parameters);
    if (!body.empty()) operation.add("requestBody", body);
    operation.add("responses", responses);
    return examples.empty() ? operation : operation.add("x-examples", examples);
}

Object schema_of(const resp::CommandSpec& spec) {
    std::string title = upper_case(spec.name);
    std::ranges::replace(title, '|', ' ');
    Object schema;
    schema.add("title", title)
        .add("description", spec.summary)
        .add("x-arguments", kv::syntax_of(spec.id))
        .add("x-family", resp::group_name(spec.group))
        .add("x-rights", edge::needs_all_rights(spec) ? "all" : "read")
        .add("minItems", std::abs(spec.arity));
    if (spec.arity > 0) schema.add("maxItems", spec.arity);
    const auto constant = [](std::string_view word) { return Object().add("const", word); };
    return schema.add("prefixItems", Array::of(parts_of(title, ' '), constant));
}

Array schemas_of_commands() {
    Array all;
    for (const resp::CommandSpec& spec : resp::command_table()) {
        const bool only_groups = !resp::subcommands(spec).empty() && !spec.arity_fits(1);
        if (!only_groups && !edge::needs_connection(spec)) all.add(schema_of(spec));
    }
    return all;
}

const grammar::Command* command_at(std::string_view method, std::string_view path) {
    for (const grammar::Table table : kv::command_tables())
        for (const grammar::Command& command : table)
            if (command.http.path == path && command.method() == method) return &command;
    return nullptr;
}

Object component_of(const OutlineLine& line) {
    const std::string_view section = line.words[0];
    if (section == "parameters") return parameter_of(line);
    if (section == "responses") return message_of(line);
    if (section == "headers") return line.described().add("schema", schema_of(line));
    if (section == "securitySchemes") return line.described().merge(object_in(line.type));
    CHECK(section == "schemas", "an outline has only the lines that its notation lists");
    Object schema = line.described().merge(schema_of(line));
    return line.words[1] == "Command" ? schema.add("anyOf", schemas_of_commands()) : schema;
}

}  // namespace

std::string openapi_document(std::string_view version,
                             const std::map<std::string, std::string>& paths) {
    std::vector<OutlineLine> lines;
    for (const Outline& outline : openapi_outlines())
        read_outline(outline.text, lines);
    expand_replies(lines);
    Object document, examples, all_paths, components;
    std::vector<std::pair<std::string_view, Object>> items;  // in the order of their examples
    std::map<std::string_view, Object> sections;
    const auto item_of = [&items](std::string_view path) {
        return std::ranges::find(items, path, [](const auto& item) { return item.first; });
    };
    for (const OutlineLine& line : lines) {
        const std::string_view word = line.words[0];
        if (word == "json") {
            document.merge(object_in(line.type));
        } else if (word == "info") {
            document.add(word,
                         object_in(line.type).add("version", version).merge(line.described()));
        } else if (word == "example") {
            add_example(line, examples);
        } else if (const std::string_view name = line.words[1]; name.starts_with('/')) {
            if (item_of(name) == items.end()) items.emplace_back(name, path_item_of(line));
            item_of(name)->second.add(lower_case(word), operation_of(line, command_at(word, name)));
        } else {
            sections[word].add(name, component_of(line));
        }
    }
    for (const auto& [path, item] : paths)
        if (item_of(path) == items.end()) all_paths.add(path, json::Raw{item});
    for (const auto& [path, item] : items)
        all_paths.add(path, item);
    for (const auto& [name, section] : sections)
        components.add(name, section);
    document.add("paths", all_paths).add("components", components).add("x-examples", examples);
    return std::move(document).text();
}

}  // namespace asterias::edge_http
