// tool/sql/sql.h: the commands that run PostgreSQL as programs of the cluster. An error is an exit
// code, and its reason is printed already. Threading: one thread.
#pragma once

#include <map>

#include "client/access.h"
#include "tool/sql/limits.def"

namespace asterias::sql {

template <typename T = void>
using Outcome = std::expected<T, int>;
using Settings = std::map<std::string, std::string>;

struct Options {
    app::AccessOptions access;
    bool json = false;
    std::string name;
    Settings settings;                   // those that were given, as the registry names them
    std::string server;                  // create --in
    std::optional<std::string> at;       // restore
    std::string new_name;                // likewise
    std::string queue, topic;            // outbox
    std::string table = "outbox";        // likewise
    std::vector<std::string> arguments;  // of psql, or the parameters of set
    bool is_confirmed = false, with_backups = false, as_superuser = false, turns_off = false;
    bool is_forced = false;
};

class Site;
using Operation = Outcome<>(Site& site, const Options& options);
Operation create, restore, change, restart, drop;
// `name` is that of a job. It refuses if that job may have commits that no other replica has.
Operation check_erasure;
Operation list, shell, reset_password, switch_over, back_up, set_outbox;

// Returns the exit code.
int run(Operation& operation, const Options& options);

}  // namespace asterias::sql
