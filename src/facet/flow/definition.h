// facet/flow/definition.h: reads and checks the definition of a flow, which is a JSON object
// (docs/guide/flows.md). Threading: pure functions.
#pragma once

#include <expected>
#include <set>

#include "facet/flow/limits.def"
#include "facet/flow/records.h"
#include "wire/json/form.h"

namespace asterias::flow {

inline constexpr Duration kCallTimeMost = std::chrono::hours(1);
inline constexpr Duration kTimeMost = std::chrono::days(3650);

// The template of the request that an action sends. Its texts may contain placeholders.
struct Pattern {
    std::string method = "POST", path = "/";
    std::vector<std::pair<std::string, std::string>> headers{};
    std::optional<json::Value> body{};
    std::vector<std::vector<json::Value>> commands{};  // for a transaction or a message
};

struct Definition {
    std::string name;  // may be empty
    Outline outline;
    std::vector<Pattern> actions, compensations;  // indexed by step
    std::set<std::string> input_paths;  // the paths in the input that placeholders refer to

    // Returns the index of the step, or nullopt if there is no such step.
    std::optional<size_t> step_named(std::string_view step) const;
};

std::expected<Definition, json::Mistake> read_definition(const Bytes& text);
// Returns the complete text of the error reply for a mistake.
std::string error_text(const json::Mistake& mistake);

// Whether the text can be the name of a flow, or the ID of a run.
bool is_name(std::string_view text);
inline constexpr std::string_view kNameRule =
    "takes 1 to 255 bytes of UTF-8 without blanks and control characters (flow-name-bytes-max)";
// Parses an input, signal data or a result. Errors: InvalidArgument, such as "is not JSON".
Result<json::Value> read_data(const Bytes& text);

}  // namespace asterias::flow
