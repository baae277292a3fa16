// app/names/rule_text.h: the rules of the proxy as people write them, in options and in files.
// Errors: InvalidArgument. Threading: pure functions.
#pragma once

#include <map>

#include "app/names/commands.h"
#include "facet/route/rules.h"

namespace asterias::app {

// A RuleSet holds the document of each rule under the rule's kind and name.
using RuleKey = std::pair<route::Kind, std::string>;
using RuleSet = std::map<RuleKey, json::Value>;

// The kinds of rules in a rules file. The other kinds are an operator's temporary overrides.
inline constexpr route::Kind kKindsOfFiles[] = {route::Kind::Route, route::Kind::Service,
                                                route::Kind::Delivery};

inline std::string_view word_of(route::Kind kind) {
    return route::kKindNames[std::to_underlying(kind)];
}

// Checks every rule. The error has a line "FILE:LINE: what" for each rule with a mistake.
Result<RuleSet> read_rules_file(std::string_view text, const std::string& file_name);
// Formats the rules as a TOML file that read_rules_file() can read back.
std::string rules_as_toml(const RuleSet& rules);
// Formats the rules as {"route": {"NAME": {...}}, ...}, the same structure as the TOML file.
std::string rules_as_json(const RuleSet& rules);

// Returns `document` after setting and unsetting the fields that the options name.
Result<json::Value> with_options(json::Value document, const RuleOptions& options);

}  // namespace asterias::app
