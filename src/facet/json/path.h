// facet/json/path.h: the paths of RedisJSON 8.8, which are JSONPath and the older legacy paths.
//
//     path      = "$" step...
//     step      = "." name | "." "*" | ".." (name | "*" | bracket) | ["."] bracket
//     bracket   = "[" ("*" | string,... | index,... | [from] ":" [to] [":" [stride]] | "?" any) "]"
//     any       = all {"||" all}          all  = test {"&&" test}
//     test      = "(" any ")" | term [("==" | "!=" | "<" | "<=" | ">" | ">=" | "=~") term]
//     term      = ("@" | "$") step... | number | string | "true" | "false" | "null"
//
// Threading: values. A Path refers to texts in its Workspace.
#pragma once

#include <optional>
#include <span>

#include "facet/json/document.h"
#include "facet/json/value.h"

namespace asterias::rejson {

struct Condition;

struct Step {
    // Below selects each container in or below a value, and is always followed by another step.
    enum class Form : uint8_t { Names, Indexes, Slice, All, Below, Filter };
    Form form = Form::All;
    std::vector<std::string_view> names;  // with their quotes
    std::vector<int64_t> indexes;         // of a Slice: from, to and stride
    std::vector<Condition> filter;        // has one element
};

struct Term {
    enum class Form : uint8_t { Literal, FromCurrent, FromRoot };
    Form form = Form::Literal;
    Value literal;
    std::vector<Step> steps;
};

struct Condition {
    enum class Form : uint8_t {
        Any,
        All,
        Exists,
        Equal,
        Unequal,
        Below,
        AtMost,
        Above,
        AtLeast,
        Regex
    };
    Form form = Form::Exists;
    std::vector<Condition> parts;  // of Any and All
    std::vector<Term> terms;       // of the others
};

// A path as a client gave it.
struct Path {
    explicit Path(std::string_view given);

    bool is_root() const { return text == "$"; }

    std::string text;  // begins with "$"
    // A command with a legacy path returns one value or an error, and with JSONPath an array.
    bool is_legacy;
};

// Throws Refusal.
std::vector<Step> compile(Workspace& work, const Path& path);
// The same, but returns nothing if the syntax is wrong.
std::optional<std::vector<Step>> compile_if_valid(Workspace& work, const Path& path);

// Finds the values of a document that a path matches.
//
// 1. The matches come in the order of RedisJSON: a container's own items before those further down.
// 2. Each value that is looked at counts as work, and each match as memory (limits.def).
// Threading: one owner.
struct Match {
    Value value;            // as it was when it matched
    Node* parent;           // its container, or Document::top()
    uint32_t position = 0;  // in that container
    uint32_t depth = 0;     // the number of containers around it
};
using Matches = std::vector<Match>;

// Requires: the document exists.
Matches select(Document& document, std::span<const Step> steps);

}  // namespace asterias::rejson
