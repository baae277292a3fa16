// wire/errors/limit.h: finds the limit that caused an error. Pure.
#pragma once

#include <string_view>

#include "wire/limits/table.h"

namespace asterias::errors {

// Returns the first limit that the error names as its cause, or null. A name counts if it stands in
// parentheses, or after words such as "longer than". Text that a client has chosen is ignored,
// namely what stands in single quotes, and an error that a script has raised.
const limits::Limit* limit_in(std::string_view error);

}  // namespace asterias::errors
