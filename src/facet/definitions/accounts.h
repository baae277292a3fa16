// facet/definitions/accounts.h: the users of RabbitMQ's export, with their permissions.
// Threading: a pure function.
#pragma once

#include "facet/definitions/definitions.h"
#include "facet/definitions/export.h"

namespace asterias::definitions {

// Returns one ACL SETUSER for each user, and the entries that are left out. The command replaces
// the password and the tags, and keeps a user's roles and the permissions that the file lacks.
// The tag administrator adds the role admin.
Result<std::vector<Entry>> read_accounts(const Export& all, const std::string& importer);

}  // namespace asterias::definitions
