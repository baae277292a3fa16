#include "app/admin/table.h"

namespace asterias::app {

// NAME_command.cc defines NAME_command().
#define ADMIN_COMMANDS(ROW) \
    ROW(config)             \
    ROW(user)               \
    ROW(audit)              \
    ROW(status)             \
    ROW(why)                \
    ROW(node)               \
    ROW(nodes)              \
    ROW(replica)            \
    ROW(verify)             \
    ROW(keyspace)           \
    ROW(transaction)        \
    ROW(lock)               \
    ROW(mqtt)               \
    ROW(etcd)               \
    ROW(recover)            \
    ROW(secure)             \
    ROW(upgrade)

#define DECLARE_ROW(name) AdminCommand name##_command();
ADMIN_COMMANDS(DECLARE_ROW)

const std::vector<AdminCommand>& admin_commands() {
#define MAKE_ROW(name) name##_command(),
    static const std::vector<AdminCommand> kCommands{ADMIN_COMMANDS(MAKE_ROW)};
    return kCommands;
}

}  // namespace asterias::app
