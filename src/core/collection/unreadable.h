// core/collection/unreadable.h: a view throws this for a large value that the engine cannot read. A
// read may catch it, and answer without that value. The leader then asks other replicas for the
// value, and evaluates the command again if one has it.
#pragma once

namespace asterias::kv {

struct UnreadableValue {};

}  // namespace asterias::kv
