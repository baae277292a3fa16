// wire/rdb/value.h: a value in any encoding, read element by element.
// Threading: pure functions.
#pragma once

#include <optional>

#include "wire/rdb/format.h"
#include "wire/rdb/input.h"

namespace asterias::rdb {

// Nothing if the encoding is unknown in that version of the format. For Type::Module, the id of the
// module says more (document.h).
std::optional<Type> type_of(Encoding encoding, uint16_t version);

// Reads a value whose encoding is known. If the visitor returns false, the input stops as
// Cancelled. Elements with a string that is too long for the input are left out: see
// Input::take_too_long().
void read_value(Input& in, Encoding encoding, const Visitor& visit);

void skip_module_data(Input& in);

}  // namespace asterias::rdb
