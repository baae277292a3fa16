// app/server/keys/key_files.h: the files that hold the keys of a node: the folders tls/ and stores/
// of its data directory, and the file of master keys.
#pragma once

#include <map>
#include <string>

#include "app/config/settings.h"
#include "port/cipher.h"
#include "port/object_store.h"
#include "port/shard.h"
#include "runtime/epoll/tls/certificates.h"

namespace asterias::app {

// The folder tls/ of a data directory, which holds node.key and authority-FINGERPRINT.key. A key of
// an authority is stored before the cluster agrees on it, so each has its own name. The calls
// block: keys change a few times in the life of a node.
// Errors name the file. Threading: one thread.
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

// Reads the file that the setting master-key-file names. The calls block. Threading: any thread.

// Returns no keys if the setting is empty. Errors: InvalidArgument, with a text for the operator.
Result<port::MasterKeys> read_master_keys(const config::Settings& settings);

// Logs the IDs of the keys, and a warning if their file is on the file system of the data.
void log_master_keys(const config::Settings& settings, const port::MasterKeys& keys,
                     const Log& log);

// The folder stores/ of a data directory, which has one ticket (tool/store/stream_store.h) in each
// file ID.key, and the stores that are open. The files are small and rarely change, so the calls
// block.
// Threading: shard 0.
class ThreadedStore;

class StoreKeys final : public port::StoreHost {
public:
    // `shard` outlives this object.
    StoreKeys(port::Shard& shard, const std::string& data);
    ~StoreKeys() override;

    Result<> keep(const std::string& id, const Bytes& ticket) override;
    std::vector<std::string> ids() const override;
    Bytes ticket(const std::string& id) const override;
    void forget(const std::string& id) override;
    Result<Opened> open(const std::string& id) override;
    void close() override;

private:
    struct Held {
        Bytes ticket;
        std::shared_ptr<ThreadedStore> store{};  // null until it is opened
    };

    port::Shard& shard_;
    const std::string folder_;
    std::map<std::string, Held> held_;
    bool is_closed_ = false;
};

}  // namespace asterias::app
