// docs/reference/options.md is generated from the command tables. To update the page:
//     ASTERIAS_WRITE=1 build/release/test_facet_all --gtest_filter='CommandTables.*'
#include "facet/all/tables.h"

#include <algorithm>
#include <cstdlib>
#include <fstream>
#include <sstream>

#include <gtest/gtest.h>

#include "base/ascii.h"
#include "proto/resp/command_syntax.h"

namespace asterias::kv::tables_test {

bool varies(const resp::SyntaxPart& part) {
    return part.optional || part.multiple || std::ranges::any_of(part.parts, varies);
}

TEST(CommandTables, TheSyntaxOfEachCommandFitsItsArity) {
    for (const auto& spec : resp::command_table()) {
        if (!subcommands(spec).empty()) continue;
        const auto syntax = resp::parse_syntax(syntax_of(spec.id));
        const size_t name = spec.is_subcommand() ? 2 : 1;
        EXPECT_EQ(name + words_at_least(syntax), static_cast<size_t>(std::abs(spec.arity)))
            << spec.name;
        const bool is_open = std::ranges::any_of(syntax, varies);
        // Redis declares more arguments for these two than it documents.
        const bool takes_more = spec.name == "quit" || spec.name == "json.merge";
        EXPECT_EQ(spec.arity < 0, is_open || takes_more) << spec.name;
    }
}

std::string code(std::string_view text) {
    return text.empty() ? "" : "`" + std::string(text) + "`";
}

std::string section_of(const grammar::Command& command) {
    const bool has_route = !command.http.path.empty(), has_operation = !command.cli.empty();
    const std::string route = std::string(command.method()).append(" ").append(command.http.path);
    std::string text = "\n## " + upper_case(command.spec().name) + "\n\n";
    text.append(command.spec().summary) += ".\n";
    if (command.arguments().empty()) return text;
    text += "\n| Redis | " + (has_route ? code(route) + " | " : "") +
            (has_operation ? code("asterias " + std::string(command.cli)) + " | " : "") +
            "meaning |\n|";
    for (int column = 0; column < 2 + has_route + has_operation; ++column)
        text += "---|";
    for (const grammar::Argument* argument : command.arguments()) {
        const grammar::Kind kind = argument->type.kind;
        text += "\n| " + code(argument->syntax) + " | ";
        if (has_route)
            text += kind == grammar::Kind::Body        ? "the body | "
                    : kind == grammar::Kind::MediaType ? "the header `Content-Type` | "
                                                       : code(argument->member()) + " | ";
        if (has_operation) text += code(argument->flag()) + " | ";
        text += argument->help;
        if (const auto usual = argument->traits.by_default; usual > 0)
            text += (argument->is_option() ? "; by default, " : "; in HTTP by default, ") +
                    std::to_string(*usual);
        text += argument->repeats() ? " (repeatable) |" : " |";
    }
    return text + "\n";
}

TEST(CommandTables, ThePageOfOptionsIsThatOfTheTables) {
    constexpr std::string_view kMark =
        "<!-- The rest of this page is generated from the command tables. -->\n";
    const std::string path = "docs/reference/options.md";  // tests run in the root of the tree
    const std::string text = (std::stringstream() << std::ifstream(path).rdbuf()).str();
    ASSERT_TRUE(text.contains(kMark)) << path;
    std::string wanted = text.substr(0, text.find(kMark) + kMark.size());
    for (const grammar::Table table : command_tables())
        for (const grammar::Command& command : table)
            wanted += section_of(command);
    if (std::getenv("ASTERIAS_WRITE"))
        std::ofstream(path) << wanted;
    else
        EXPECT_TRUE(text == wanted) << "ASTERIAS_WRITE=1 build/release/test_facet_all "
                                       "--gtest_filter='CommandTables.*' updates the page";
}

}  // namespace asterias::kv::tables_test
