#include "app/names/rule_text.h"

#include <algorithm>

#include "app/config/toml_document.h"
#include "client/console/text.h"
#include "client/console/text_file.h"
#include "proto/http/request.h"
#include "wire/json/document.h"
#include "wire/json/writer.h"

namespace asterias::app {
namespace {

constexpr size_t kMistakesShown = 20;
constexpr auto kTable = json::Value::Kind::Object;

// Compares field names like the rule parser does, ignoring case and treating _ as -.
bool is_same_member(std::string_view a, std::string_view b) {
    const auto fold = [](unsigned char c) { return c == '_' ? '-' : std::tolower(c); };
    return std::ranges::equal(a, b, {}, fold, fold);
}

// Sets the field at a dotted path, or removes it if the value is null. Returns true if it existed.
bool set_member(json::Value& table, std::string_view path, json::Value value) {
    if (table.kind != kTable) table = {kTable, {}, {}};
    const std::string_view name = path.substr(0, path.find('.'));
    size_t at = 0;
    while (at < table.items.size() && !is_same_member(table.items[at].text.view(), name))
        at += 2;
    bool was_there = at < table.items.size();
    if (!was_there)
        table.items.insert(table.items.end(),
                           {{json::Value::Kind::String, Bytes::copy(name), {}}, {}});
    json::Value& member = table.items[at + 1];
    if (name.size() < path.size())
        was_there = set_member(member, path.substr(name.size() + 1), std::move(value));
    else
        member = std::move(value);
    if (member.kind == json::Value::Kind::Null) {
        const auto first = table.items.begin() + static_cast<ptrdiff_t>(at);
        table.items.erase(first, first + 2);
    }
    return was_there;
}

// Parses the text as a TOML value, reads the file for @FILE, or else returns the text as a string.
Result<json::Value> member_value_of(std::string_view text) {
    std::string plain(text);
    if (text.starts_with('@')) {
        plain = TRY(read_text_file(plain.substr(1), route::kRuleBytesMax, "proxy-rule-bytes-max"));
    } else if (const auto read = config::read_toml("v = " + plain + "\n", "--set")) {
        const json::Value table = json::parse_or_null(read->json);
        if (table.items.size() == 2 &&
            (table["v"].kind >= json::Value::Kind::String || table["v"].text.view() == text))
            return table["v"];
    } else if (text.starts_with('{') || text.starts_with('[')) {
        return fail(
            Errc::InvalidArgument,
            read.error().context + ". A table is written as {by = \"address\", calls = 10}");
    }
    return json::Value{json::Value::Kind::String, Bytes::copy(plain), {}};
}

std::optional<json::Mistake> mistake_in_rule(route::Kind kind, std::string_view name,
                                             const json::Value& rule) {
    if (json::document_of(rule).size() > route::kRuleBytesMax)
        return json::Mistake{"", "a rule has at most 64 KiB (proxy-rule-bytes-max)"};
    return route::check(kind, name, rule);
}

}  // namespace

Result<RuleSet> read_rules_file(std::string_view text, const std::string& file_name) {
    const config::TomlDocument file = TRY(config::read_toml(text, file_name));
    const json::Value all = TRY(json::parse(Bytes::copy(file.json)));
    RuleSet rules;
    std::string mistakes;
    size_t count = 0;
    const auto note = [&](const json::Mistake& mistake) {
        if (++count <= kMistakesShown) mistakes += (count > 1 ? "\n" : "") + file.explain(mistake);
    };
    for (size_t i = 0; i < all.items.size(); i += 2) {
        const std::string_view word = all.items[i].text.view();
        const json::Value& named = all.items[i + 1];
        const auto kind = route::kind_of(word);
        const std::string pointer = config::pointer_step(word);
        if (!kind || !std::ranges::count(kKindsOfFiles, *kind) || named.kind != kTable) {
            note({pointer, "'" + shown(word) +
                               "' cannot stand here; the file has the tables "
                               "[route.NAME], [service.NAME] and [delivery.NAME]"});
            continue;
        }
        for (size_t k = 0; k < named.items.size(); k += 2) {
            const std::string name = named.items[k].text.str();
            auto mistake = mistake_in_rule(*kind, name, named.items[k + 1]);
            if (named.items[k + 1].kind != kTable)
                mistake = {
                    "", "a rule is a table with a name, such as [" + std::string(word) + ".web]"};
            if (!rules.emplace(RuleKey(*kind, name), named.items[k + 1]).second)
                mistake = {"", "it is given twice"};
            if (mistake)
                note({pointer + config::pointer_step(name) + mistake->pointer,
                      route::key_of(*kind, shown(name)) + ": " + mistake->what});
        }
    }
    if (count > kMistakesShown)
        mistakes += "\nand " + std::to_string(count - kMistakesShown) + " more";
    if (count > 0) return fail(Errc::InvalidArgument, mistakes);
    return rules;
}

std::string rules_as_toml(const RuleSet& rules) {
    std::string text;
    for (const auto& [key, rule] : rules) {
        text += (text.empty() ? "[" : "\n[") + std::string(word_of(key.first)) + "." +
                config::toml_key(key.second) + "]\n";
        for (size_t i = 0; i < rule.items.size(); i += 2)
            if (rule.items[i + 1].kind != json::Value::Kind::Null)
                text += config::toml_key(rule.items[i].text.view()) + " = " +
                        config::toml_value(rule.items[i + 1]) + "\n";
    }
    return text;
}

std::string rules_as_json(const RuleSet& rules) {
    std::map<route::Kind, json::Object> kinds;
    for (const auto& [key, rule] : rules)
        kinds[key.first].add(key.second, json::Raw{json::document_of(rule)});
    json::Object all;
    for (const auto& [kind, named] : kinds)
        all.add(word_of(kind), named);
    return std::move(all).text();
}

Result<json::Value> with_options(json::Value document, const RuleOptions& options) {
    if (document.kind != kTable) document = {kTable, {}, {}};
    const auto check_path = [](std::string_view path) -> Result<> {
        if (std::cmp_less(std::ranges::count(path, '.'), config::kTomlDepthMax)) return {};
        return fail(Errc::InvalidArgument, "a member has too many dots (toml-depth-max)");
    };
    for (const std::string& path : options.unset) {
        TRY(check_path(path));
        if (!set_member(document, path, {}))
            return fail(Errc::InvalidArgument,
                        "--unset: the rule has no member '" + shown(path) + "'");
    }
    for (const auto& [path, value] : options.members)
        set_member(document, path, json::parse_or_null(value));
    for (const std::string_view assignment : options.set) {
        const size_t sign = assignment.find('=');
        if (sign == assignment.npos)
            return fail(Errc::InvalidArgument,
                        "--set takes MEMBER=VALUE, not '" + shown(assignment) + "'");
        const std::string_view path = http::trimmed(assignment.substr(0, sign));
        TRY(check_path(path));
        set_member(document, path,
                   TRY(member_value_of(http::trimmed(assignment.substr(sign + 1)))));
    }
    return document;
}

}  // namespace asterias::app
