// facet/file/growth.h: tells which calls a full disk or a quota refuses. The flag kDenyOom cannot
// do that for a call that also frees space or takes a right away.
// Threading: a pure function.
#pragma once

#include "facet/file/calls.h"

namespace asterias::file {

// `command` is a call of any facet, and `reply` is the result of its evaluation.
bool takes_space(const kv::Command& command, const kv::Reply& reply);

}  // namespace asterias::file
