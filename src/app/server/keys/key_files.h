// app/server/keys/key_files.h: the folder tls/ of a data directory, which holds node.key and
// authority-FINGERPRINT.key. A key of an authority is stored before the cluster agrees on it, so
// each has its own name. The calls block: keys change a few times in the life of a node.
// Errors name the file. Threading: one thread.
#pragma once

#include <string>

#include "runtime/epoll/tls/certificates.h"

namespace asterias::app {

class KeyFiles {
public:
    explicit KeyFiles(const std::string& data) : folder_(data + "/tls/") {}

    // Errors: NotFound, InvalidArgument.
    Result<std::string> node_key() const;
    // Returns the key that is there, if there is one.
    Result<std::string> make_node_key() const;

    // `authority` is a fingerprint. Returns an empty text if the key is missing or damaged.
    std::string authority_key(const std::string& authority) const;
    // Returns the authority, as runtime::check_authority() leaves it.
    Result<runtime::Credentials> keep_authority(const runtime::Credentials& given) const;
    void forget_authority(const std::string& authority) const;

    // The folder that jobs may read.
    std::string public_folder() const { return folder_ + "public"; }
    // Replaces authority.pem in that folder.
    Result<> publish_authority(const std::string& certificates) const;

private:
    std::string authority_path(const std::string& authority) const;

    const std::string folder_;
};

}  // namespace asterias::app
