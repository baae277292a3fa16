// edge/consul/filter.h: Consul's filter expressions, evaluated on the JSON of one result.
//
//     any      = all { "or" all }
//     all      = term { "and" term }
//     term     = "not" term | "(" any ")" | selector ("==" | "!=") value
//              | selector "is" ["not"] "empty" | value ["not"] "in" selector
//              | selector ["not"] ("contains" | "matches") value
//     selector = name { "." name | "[" value "]" }
//
// A selector that passes through an array stands for all its elements, of which one has to match.
// Threading: values.
#pragma once

#include "edge/consul/forms.h"
#include "proto/regex/pattern.h"
#include "wire/json/json.h"

namespace asterias::edge_consul {

struct Filter {
    enum class Test : uint8_t { Any, All, Equals, IsEmpty, Contains, Matches };
    Test test = Test::All;
    bool is_negated = false;
    std::vector<Filter> parts{};  // of Any and All
    std::vector<std::string> selector{};
    std::string value{};
    std::optional<regex::Pattern> pattern{};

    static Checked<Filter> parse(std::string_view text);
    // Fails if a selector begins with a name that the item does not have.
    Checked<bool> holds(const json::Value& item) const;
    // Returns how often holds() may read each byte of an item.
    size_t cost() const;
};

}  // namespace asterias::edge_consul
