#include "app/server/keys/master_keys.h"

#include <filesystem>
#include <sys/stat.h>

#include "client/console/text_file.h"
#include "runtime/epoll/cipher/aes_gcm.h"

namespace asterias::app {
namespace {

// Follows symbolic links, and compares inodes, so that the spelling of the paths does not matter.
bool lies_inside(const std::string& file, const std::string& directory) {
    std::error_code ignored;
    for (auto path = std::filesystem::canonical(file, ignored); path.has_relative_path();) {
        path = path.parent_path();
        if (std::filesystem::equivalent(path, directory, ignored)) return true;
    }
    return false;
}

bool share_file_system(const std::string& one, const std::string& other) {
    struct stat first = {}, second = {};
    return ::stat(one.c_str(), &first) == 0 && ::stat(other.c_str(), &second) == 0 &&
           first.st_dev == second.st_dev;
}

}  // namespace

Result<port::MasterKeys> read_master_keys(const config::Settings& settings) {
    const std::string& path = settings.master_key_file;
    if (path.empty()) return port::MasterKeys();
    const auto refuse = [](const std::string& why) {
        return fail(Errc::InvalidArgument, "master-key-file " + why);
    };
    if (lies_inside(path, settings.data))
        return refuse(path +
                      " is inside the data directory, so a copy of the data would include its "
                      "key. Move the file to another disk");
    const auto text = read_text_file(path);
    if (!text) return refuse(text.error().context);
    auto keys = runtime::parse_master_keys(*text);
    if (keys) return keys;
    return refuse(path + ": " + keys.error().context +
                  ". The command openssl rand -hex 32 prints a new key");
}

void log_master_keys(const config::Settings& settings, const port::MasterKeys& keys,
                     const Log& log) {
    if (keys.empty()) return;
    std::string ids;
    for (const port::MasterKey& key : keys)
        ids += " " + key.id;
    log.info("the IDs of the master keys, of which the first encrypts new files:" + ids);
    if (share_file_system(settings.master_key_file, settings.data))
        log.warn(
            "master-key-file is on the file system of the data directory, so a thief of that disk "
            "can read the encrypted files");
}

}  // namespace asterias::app
