// proto/policy/action.h: what a request can need a right for. Threading: constants.
#pragma once

#include <cstdint>
#include <string_view>
#include <utility>

namespace asterias::policy {

enum class Action : uint8_t {
#define ACTION(name, ...) name,
#include "proto/policy/actions.def"
};

enum class Subject : uint8_t { Object, Bucket };

struct ActionRow {
    std::string_view name;
    Subject subject;
};
inline constexpr ActionRow kActions[] = {
#define ACTION(name, right, subject) {#name, Subject::subject},
#include "proto/policy/actions.def"
};

constexpr const ActionRow& row_of(Action action) { return kActions[std::to_underlying(action)]; }

}  // namespace asterias::policy
