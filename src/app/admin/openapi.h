// app/admin/openapi.h: describes the routes of an operator command in OpenAPI 3.1. Pure.
#pragma once

#include "app/admin/command.h"

namespace asterias::app {

// Returns the OpenAPI Path Item for /v1/NAME and /v1/admin/NAME.
json::Object openapi_path(const AdminCommand& command);

}  // namespace asterias::app
