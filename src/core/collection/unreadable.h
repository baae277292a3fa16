// core/collection/unreadable.h: a view throws this for a large value that the engine cannot read. A
// read may catch it, and answer without that value. The leader then asks other replicas for the
// value, and evaluates the command again if one has it.
#pragma once

#include <exception>

#include "base/bytes.h"

namespace asterias::kv {

struct UnreadableValue {};

// A facet throws this for a row that the engine has read, and that cannot be right. The command
// then fails, and the replica counts as damaged.
struct DamagedRow : std::exception {
    const char* what() const noexcept override { return "a stored row is damaged"; }
};

// Requires: the facet gives the row with this own key a checksum (facet_store.h).
bool has_wrong_checksum(std::string_view key, const Bytes& stored);

}  // namespace asterias::kv
