// wire/errors/limit.h: finds the limit that caused an error. Pure.
#pragma once

#include <string_view>

#include "wire/limits/table.h"

namespace asterias::errors {

// Returns the first limit that the error names as its cause, or null. A name counts if it is in
// parentheses, or follows words such as "longer than". Text that a client controls is ignored,
// namely text in single quotes and errors raised by scripts.
const limits::Limit* limit_in(std::string_view error);

}  // namespace asterias::errors
