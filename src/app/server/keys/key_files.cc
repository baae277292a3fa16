#include "app/server/keys/key_files.h"

#include <cstdio>
#include <sys/stat.h>
#include <unistd.h>

#include "client/console/private_file.h"
#include "runtime/epoll/system.h"

namespace asterias::app {

Result<std::string> KeyFiles::node_key() const {
    const std::string path = folder_ + "node.key";
    std::string key = TRY(read_small_file(path));
    if (const auto valid = runtime::fingerprint_of_key(key); !valid)
        return fail(Errc::InvalidArgument, path + " " + valid.error().context);
    return key;
}

Result<std::string> KeyFiles::make_node_key() const {
    if (auto present = node_key(); present || present.error().code != Errc::NotFound)
        return present;
    std::string key = runtime::make_key();
    TRY(write_private_file(folder_ + "node.key", key));
    return key;
}

std::string KeyFiles::authority_path(const std::string& authority) const {
    constexpr size_t kDigitsInName = 16;
    return folder_ + "authority-" + authority.substr(authority.find(':') + 1, kDigitsInName) +
           ".key";
}

std::string KeyFiles::authority_key(const std::string& authority) const {
    std::string key = read_small_file(authority_path(authority)).value_or("");
    return !authority.empty() && runtime::fingerprint_of_key(key).value_or("") == authority ? key
                                                                                            : "";
}

Result<runtime::Credentials> KeyFiles::keep_authority(const runtime::Credentials& given) const {
    runtime::Credentials checked = TRY(runtime::check_authority(given));
    const std::string fingerprint = TRY(runtime::fingerprint_of_key(checked.key));
    TRY(write_private_file(authority_path(fingerprint), checked.key));
    return checked;
}

void KeyFiles::forget_authority(const std::string& authority) const {
    ::unlink(authority_path(authority).c_str());
}

Result<> KeyFiles::publish_authority(const std::string& certificates) const {
    const std::string path = public_folder() + "/authority.pem", draft = path + ".new";
    TRY(write_private_file(draft, certificates));
    if (::chmod(public_folder().c_str(), 0755) != 0 || ::chmod(draft.c_str(), 0644) != 0 ||
        std::rename(draft.c_str(), path.c_str()) != 0)
        return runtime::errno_fail(errno, "write " + path);
    return {};
}

}  // namespace asterias::app
