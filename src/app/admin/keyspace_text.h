// app/admin/keyspace_text.h: what `asterias keyspace` prints, as whole lines. Threading: pure.
#pragma once

#include "wire/admin/keyspaces.h"

namespace asterias::app {

std::string text_of(const admin::KeyspaceList::Keyspace& keyspace);
std::string text_of(const admin::KeyspacePlan& plan);

}  // namespace asterias::app
