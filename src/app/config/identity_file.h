// app/config/identity_file.h: reads the identity of a data directory without opening it.
#pragma once

#include <string>

#include "service/node/identity/identity.h"

namespace asterias::app {

Result<node::Identity> identity_in(const std::string& directory);

}  // namespace asterias::app
