// facet/names/where.h: conditions on the attributes of an instance. All of them must hold.
//
//     conditions = condition { "," condition }
//     condition  = name | "!" name | name ("=" | "==" | "!=") value
//                | name ("<" | "<=" | ">" | ">=") number
//                | name ("in" | "notin") "(" value { "," value } ")"
//
// A value with spaces or operators needs double quotes. As in the label selectors of Kubernetes, !=
// and notin also hold for an instance without the attribute. Threading: values.
#pragma once

#include "facet/names/entry.h"
#include "facet/names/limits.def"

namespace asterias::names {

bool is_attribute_name(std::string_view text);

struct Condition {
    enum class Test : uint8_t { Present, Absent, In, NotIn, Less, AtMost, Greater, AtLeast };
    std::string name;
    Test test = Test::Present;
    std::vector<std::string> values{};  // ascending and distinct
    double number = 0;

    // `value` is null if the instance lacks the attribute.
    bool holds(const std::string* value) const;
};

struct Where {
    std::vector<Condition> conditions;

    // Errors: InvalidArgument, with the position and what was expected there.
    static Result<Where> parse(std::string_view text);
    bool holds(const Instance& instance) const;
};

}  // namespace asterias::names
