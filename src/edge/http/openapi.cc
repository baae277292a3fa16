#include "edge/http/openapi.h"

#include <cstdlib>
#include <ranges>

#include "edge/shared/rows.h"
#include "proto/resp/command_info.h"
#include "proto/resp/command_syntax.h"
#include "wire/json/json.h"
#include "wire/json/writer.h"

namespace asterias::edge_http {
namespace {

std::string schema_of(const resp::CommandSpec& spec) {
    std::string title(spec.name);
    for (char& c : title)
        c = c == '|' ? ' ' : c >= 'a' && c <= 'z' ? static_cast<char>(c - 'a' + 'A') : c;
    json::Array words;
    for (const auto word : std::views::split(title, ' '))
        words.add(json::Object().add("const", std::string_view(word)));
    json::Object schema;
    schema.add("title", title)
        .add("description", spec.summary)
        .add("x-arguments", resp::syntax_text(spec.id))
        .add("x-family", resp::group_name(spec.group))
        .add("x-rights", edge::needs_all_rights(spec) ? "all" : "read")
        .add("minItems", std::abs(spec.arity));
    if (spec.arity > 0) schema.add("maxItems", spec.arity);
    return schema.add("prefixItems", words).text();
}

}  // namespace

std::string openapi_document(std::string_view version,
                             const std::map<std::string, std::string>& paths) {
    std::string commands;
    for (const resp::CommandSpec& spec : resp::command_table()) {
        const bool only_groups = !resp::subcommands(spec).empty() && !spec.arity_fits(1);
        if (only_groups || edge::needs_connection(spec)) continue;
        commands += (commands.empty() ? "\n" : ",\n") + schema_of(spec);
    }
    std::string document(openapi_template());
    const auto fill = [&document](std::string_view mark, std::string_view text) {
        document.replace(document.find(mark), mark.size(), text);
    };
    fill("\"@version\"", json::quoted(version));
    fill("\"@commands\"", commands);
    const json::Value written = json::parse_or_null(openapi_template());
    std::string added;
    for (const auto& [path, item] : paths)
        if (!written["paths"].has(path)) added += json::quoted(path) + ':' + item + ",\n";
    const std::string first = json::quoted(written["paths"].items.front().text.view());
    fill(first, added + first);
    return document;
}

}  // namespace asterias::edge_http
