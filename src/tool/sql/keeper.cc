#include "tool/sql/keeper.h"

#include <algorithm>

#include "tool/sql/package.h"

namespace asterias::sql {

void replace_early_keeper(port::Launch& launch) {
    std::map<std::string, std::string> variables(launch.environment.begin(),
                                                 launch.environment.end());
    const auto has_file = [&](std::string_view name) {
        return std::ranges::any_of(launch.inputs, [&](auto& file) { return file.first == name; });
    };
    if (!variables["JOB_NAME"].starts_with("sql/") || !variables.contains("SQL_PROGRAM") ||
        !has_file("keeper.py") || has_file("trust.py"))
        return;
    launch.inputs.clear();
    for (const auto& [name, text] : package())
        launch.inputs.emplace_back(name, Bytes::literal(text));
    if (variables.contains("SQL_DISK_BYTES")) return;  // since 0.3.0
    launch.environment.emplace_back("SQL_DISK_BYTES", std::to_string(launch.disk_bytes));
    launch.environment.emplace_back("JOB_SCRATCH",
                                    variables["SQL_GENERATION"] + "/postgres/base/pgsql_tmp");
}

}  // namespace asterias::sql
