// facet/flow/placeholders.h: texts such as "/orders/${input.order.id}", and their values.
// 1. "$${" stands for "${". Any other dollar sign is literal.
// 2. A value is substituted once, and is never searched for placeholders again.
// Threading: one owner.
#pragma once

#include <functional>

#include "facet/flow/limits.def"
#include "wire/json/json.h"

namespace asterias::flow {

struct Piece {
    std::string_view text;  // for a placeholder, the text between its braces
    bool is_placeholder = false;
};
// Splits a text into literals and placeholders. Returns nullopt if a placeholder is not closed.
std::optional<std::vector<Piece>> pieces_of(std::string_view text);

// Looks up a dotted path of member names and array indexes. Returns null if there is no value.
const json::Value* value_at(const json::Value& root, std::string_view path);

// Fills the placeholders of one action. Requires: pieces_of() accepts each text.
// Errors: InvalidArgument, which names the placeholder.
class Filler {
public:
    using Lookup = std::function<Result<const json::Value*>(std::string_view placeholder)>;
    explicit Filler(Lookup lookup) : lookup_(std::move(lookup)) {}

    // Inserts a string value as it is, and any other value as JSON.
    Result<std::string> text(std::string_view pattern) { return fill(pattern, false); }
    // Percent-encodes the values. No value may make a path segment empty, "." or "..".
    Result<std::string> url(std::string_view pattern) { return fill(pattern, true); }
    // Returns JSON. A string that is a single placeholder is replaced by the value, with its type.
    Result<std::string> document(const json::Value& pattern);
    // Returns the plain text for a string, and JSON for any other value.
    Result<std::string> word(const json::Value& pattern);
    // Returns false if word() produces JSON, as it does for "${input}".
    Result<bool> is_text(const json::Value& pattern);

private:
    Result<std::string> fill(std::string_view pattern, bool is_url);
    Result<std::string> counted(std::string value);

    Lookup lookup_;
    size_t bytes_ = 0;
};

}  // namespace asterias::flow
