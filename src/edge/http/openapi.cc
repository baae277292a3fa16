#include "edge/http/openapi.h"

#include <cstdlib>

#include "edge/shared/rows.h"
#include "proto/resp/command_info.h"
#include "proto/resp/command_syntax.h"
#include "wire/json/json.h"

namespace asterias::edge_http {
namespace {

std::string schema_of(const resp::CommandSpec& spec) {
    std::string title, words;
    for (const char c : spec.name) {
        const char capital = c >= 'a' && c <= 'z' ? static_cast<char>(c - 'a' + 'A') : c;
        title += c == '|' ? ' ' : capital;
        c == '|' ? words += R"("},{"const":")" : words += capital;
    }
    std::string out = "{\"title\":" + json::quoted(title);
    out += ",\"description\":" + json::quoted(spec.summary);
    out += ",\"x-arguments\":" + json::quoted(resp::syntax_text(spec.id));
    out += ",\"x-family\":" + json::quoted(resp::group_name(spec.group));
    out += ",\"x-rights\":" + json::quoted(edge::needs_all_rights(spec) ? "all" : "read");
    out += ",\"minItems\":" + std::to_string(std::abs(spec.arity));
    if (spec.arity > 0) out += ",\"maxItems\":" + std::to_string(spec.arity);
    return out + R"(,"prefixItems":[{"const":")" + words + "\"}]}";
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
    std::string opening = R"("paths": {)";
    const size_t mark = opening.size();
    for (const auto& [path, item] : paths)
        if (!written["paths"].has(path)) opening += '\n' + json::quoted(path) + ':' + item + ',';
    fill(opening.substr(0, mark), opening);
    return document;
}

}  // namespace asterias::edge_http
