// app/apply/file.h: reads and prints the file of asterias apply. No text shows a secret.
// Threading: pure functions.
#pragma once

#include <functional>

#include "app/apply/kinds.h"
#include "app/config/toml_document.h"

namespace asterias::app::apply {

// Returns the value of { env = NAME } or { file = NAME }.
using Lookup = std::function<Result<std::string>(bool is_file, const std::string& name)>;

struct File {
    config::TomlDocument document;
    State state{};

    // Returns "FILE:LINE: KIND.NAME: what", without the place if the file lacks the object.
    std::string explain(const Kind& kind, const std::string& name,
                        const json::Mistake& mistake) const;
};

// Errors: InvalidArgument, with a line for each mistake.
Result<File> read_file(std::string_view text, const std::string& file_name, const Lookup& lookup);

std::string title_of(const Kind& kind, const std::string& name);  // such as topic."shop.orders"
std::string toml_of(const Field& field, const std::string& value);
std::string toml_of(const State& state);

}  // namespace asterias::app::apply
