// wire/admin/recovery.h: the reply of /v1/recover.
#pragma once

#include "wire/admin/fields.h"

namespace asterias::admin {

struct Recovery {
    struct Keyspace {
        std::string keyspace{};
        std::string action{};                // keep, recover, empty, or for the mode ap merge
        uint64_t copies = 0, surviving = 0;  // both 0 if no survivor knows the members
        std::vector<uint64_t> stopped{};     // nodes whose copy takes no part until they restart
        // The rest is present unless the keyspace keeps its majority.
        std::optional<uint64_t> node{};  // that goes on with it
        std::optional<bool> may_lose_writes{};
        std::optional<uint64_t> last_write_ms{};  // since 1970; absent if the copy has no write
        // Log entries: those that take effect although their clients may have got no answer, and
        // those that are known to be missing.
        std::optional<uint64_t> unconfirmed_entries{}, missing_entries{};
        std::optional<std::string> loss{};  // all of that in a sentence
        JSON_FIELDS(keyspace, action, copies, surviving, stopped, node, may_lose_writes,
                    last_write_ms, unconfirmed_entries, missing_entries, loss)
    };

    std::string outcome{};  // "not needed", "planned", "under way" or "done"
    std::vector<uint64_t> survivors{}, lost{};
    std::vector<std::string> without_copy{};  // keyspaces that have to be named with `empty`
    bool finalizes_upgrade = false;
    std::vector<Keyspace> keyspaces{};
    JSON_FIELDS(outcome, survivors, lost, without_copy, finalizes_upgrade, keyspaces)
};

}  // namespace asterias::admin
