// app/names/rule_text.h: the rules of the proxy as people write them, in options and in files.
// Errors: InvalidArgument. Threading: pure functions.
#pragma once

#include <map>

#include "app/names/commands.h"
#include "facet/route/rules.h"

namespace asterias::app {

// The documents by kind and name.
using RuleKey = std::pair<route::Kind, std::string>;
using RuleSet = std::map<RuleKey, json::Value>;

// The other kinds are what an operator holds by hand for a while.
inline constexpr route::Kind kKindsOfFiles[] = {route::Kind::Route, route::Kind::Service,
                                                route::Kind::Delivery};

inline std::string_view word_of(route::Kind kind) {
    return route::kKindNames[std::to_underlying(kind)];
}

// Checks every rule. The error has a line "FILE:LINE: what" for each rule with a mistake.
Result<RuleSet> read_rules_file(std::string_view text, const std::string& file_name);
// The file that read_rules_file() reads as these rules.
std::string rules_as_toml(const RuleSet& rules);
// {"route": {"NAME": {...}}, ...}, which has the shape of the file.
std::string rules_as_json(const RuleSet& rules);

// `document` with the members that the options set, and without those that they unset.
Result<json::Value> with_options(json::Value document, const RuleOptions& options);

}  // namespace asterias::app
