// app/admin/printer.h: replies as text for people. Pure.
#pragma once

#include <string>
#include <vector>

#include "client/console/text.h"
#include "wire/json/json.h"

namespace asterias::app {

// Any reply: a line for each field, and a table for each array of objects.
std::string generic_text(const json::Value& reply);

}  // namespace asterias::app
