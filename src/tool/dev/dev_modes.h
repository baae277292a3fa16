// tool/dev/dev_modes.h: one run of the page Modes. For each mode and each node, a Redis client
// counts up its own field of a hash in the keyspace try-MODE, and reads the whole hash back. So it
// sees which acknowledged writes its node lacks. The hashes are deleted at the end.
// Threading: a thread for each client; the methods may be called from any other.
#pragma once

#include <array>
#include <mutex>
#include <thread>

#include "client/client.h"
#include "wire/admin/fields.h"
#include "wire/json/writer.h"

namespace asterias::app {

class ModeTrial {
public:
    // `run` ends the names of its keys.
    ModeTrial(std::vector<port::Address> nodes, std::string run);
    ~ModeTrial() { finish(); }

    void finish();
    bool is_finished() const;
    json::Object to_json() const;

private:
    static constexpr std::array<const char*, 4> kModes{"cp", "sync", "async", "ap"};
    struct Client {
        uint64_t acknowledged = 0;
        bool answers = false;  // its last write was acknowledged
        std::string trouble;   // else why not, or empty before the first
        bool reads = false;    // its last read has succeeded
        // In that read: all writes, and those that were acknowledged before it and are missing.
        uint64_t sees = 0, lacks = 0;
        JSON_FIELDS(answers, trouble, acknowledged, reads, sees, lacks)
    };
    struct Side {
        std::vector<Client> clients;  // by node
        int64_t agrees_since_ms = 0;
    };

    bool is_running() const;
    void work(size_t mode, size_t node);
    Result<> write_and_read(RespClient& client, size_t mode, size_t node);
    std::string key(size_t mode) const;

    const std::vector<port::Address> nodes_;
    const std::string run_;
    mutable std::mutex mutex_;
    std::array<Side, kModes.size()> sides_;
    bool is_running_ = true;
    size_t working_;
    std::vector<std::jthread> threads_;  // last: they use the others
};

}  // namespace asterias::app
