#include "client/console/manual.h"

#include <filesystem>
#include <system_error>

namespace asterias::app {

std::optional<std::string> installed_manual() {
    std::error_code error;
    const auto program = std::filesystem::read_symlink("/proc/self/exe", error);
    if (error) return std::nullopt;
    const auto directory = program.parent_path().parent_path() / "share/asterias/manual";
    if (!std::filesystem::exists(directory / "index.html", error)) return std::nullopt;
    return directory.string();
}

}  // namespace asterias::app
