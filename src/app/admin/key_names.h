// app/admin/key_names.h: who sees the name of a hot, large or locked key. Threading: shard 0.
#pragma once

#include <algorithm>

#include "app/admin/command.h"
#include "edge/shared/guard.h"

namespace asterias::app {

// A leader reports such a key without its database. If the key may belong to an application, a
// pattern that happens to match it proves nothing, so the client needs the right to all keys.
inline std::function<bool(std::string_view key)> may_see_key(const AdminTarget& target) {
    const users::Rights* rules = target.viewer->restrictions();
    const auto reads_all = [](const users::Grant& grant) {
        return grant.covers(users::Space::Key, users::kRead);
    };
    if (!rules || (rules->application() == 0 && std::ranges::any_of(rules->grants(), reads_all)))
        return target.may_read;
    const edge::DirectoryPtr known = target.guard.directory();
    for (const auto& [name, user] : known->table().users)
        if (user.application.database != 0) return nullptr;
    return target.may_read;
}

}  // namespace asterias::app
