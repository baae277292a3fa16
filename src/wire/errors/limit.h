// wire/errors/limit.h: finds the limit that caused an error. Pure.
#pragma once

#include <string_view>

#include "wire/limits/table.h"

namespace asterias::errors {

// Returns the first limit that the error names as its cause, or null. A name counts if it is in
// parentheses, or follows words such as "longer than". Text in single quotes and errors raised by
// scripts are ignored. A user can still forge a name, so the result serves only metrics and advice.
const limits::Limit* limit_in(std::string_view error);

}  // namespace asterias::errors
