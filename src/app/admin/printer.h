// app/admin/printer.h: replies as text for people. Pure.
#pragma once

#include <string>
#include <vector>

#include "wire/json/json.h"

namespace asterias::app {

// Columns that are aligned on the left, a line for each row.
std::string table_text(const std::vector<std::vector<std::string>>& rows);
// Any reply: a line for each field, and a table for each array of objects.
std::string generic_text(const json::Value& reply);

}  // namespace asterias::app
