#include "app/admin/all/table.h"

#include "app/admin/openapi.h"

namespace asterias::app {

#define ADMIN_COMMAND(rank, function) AdminCommand function();
#include "app/admin/all/gathered.def"
#undef ADMIN_COMMAND

const std::vector<AdminCommand>& admin_commands() {
    static const std::vector<AdminCommand> kCommands = [] {
        std::multimap<int, AdminCommand> by_rank;
#define ADMIN_COMMAND(rank, function) by_rank.emplace(rank, function());
#include "app/admin/all/gathered.def"
#undef ADMIN_COMMAND
        std::vector<AdminCommand> commands;
        commands.reserve(by_rank.size());
        for (auto& [rank, command] : by_rank)
            commands.push_back(std::move(command));
        return commands;
    }();
    return kCommands;
}

std::map<std::string, std::string> admin_openapi_paths() {
    std::map<std::string, std::string> paths;
    for (const AdminCommand& command : admin_commands())
        paths[command.path()] = paths[command.admin_path()] = openapi_path(command).text();
    return paths;
}

}  // namespace asterias::app
