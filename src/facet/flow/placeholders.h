// facet/flow/placeholders.h: texts such as "/orders/${input.order.id}", and their values.
// 1. "$${" stands for "${". A dollar sign before anything else is itself.
// 2. A value is put in once, and is never searched for placeholders again.
// Threading: one owner.
#pragma once

#include <functional>

#include "facet/flow/limits.def"
#include "wire/json/json.h"

namespace asterias::flow {

struct Piece {
    std::string_view text;  // of a placeholder: what stands between its braces
    bool is_placeholder = false;
};
// Nothing if a placeholder is not closed.
std::optional<std::vector<Piece>> pieces_of(std::string_view text);

// Follows names and positions that are separated by dots. Null if there is no such value.
const json::Value* value_at(const json::Value& root, std::string_view path);

// Fills the placeholders of one action. Requires: pieces_of() takes each text.
// Errors: InvalidArgument, which names the placeholder.
class Filler {
public:
    using Lookup = std::function<Result<const json::Value*>(std::string_view placeholder)>;
    explicit Filler(Lookup lookup) : lookup_(std::move(lookup)) {}

    // A string goes in as it is, and any other value as JSON.
    Result<std::string> text(std::string_view pattern) { return fill(pattern, false); }
    // Values are percent-encoded. None may leave a segment of the path empty, "." or "..".
    Result<std::string> url(std::string_view pattern) { return fill(pattern, true); }
    // A string that is just one placeholder becomes the value, with its type.
    Result<std::string> document(const json::Value& pattern);
    // The text of a string, and the document of anything else.
    Result<std::string> word(const json::Value& pattern);
    // False if word() gives JSON, as it does for "${input}".
    Result<bool> is_text(const json::Value& pattern);

private:
    Result<std::string> fill(std::string_view pattern, bool is_url);
    Result<std::string> counted(std::string value);

    Lookup lookup_;
    size_t bytes_ = 0;
};

}  // namespace asterias::flow
