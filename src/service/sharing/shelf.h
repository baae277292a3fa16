// service/sharing/shelf.h: the records of the whole files that an agent shares, one for each path
// (docs/internals/formats/sharing.md). A record that fails costs a warning. Threading: one shard.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <string>

#include "port/sync.h"
#include "service/sharing/transfer.h"

namespace asterias::sharing {

class SharedFileRecords {
public:
    explicit SharedFileRecords(Context& context);

    // Passes on the stored records whose files still have their size, then stores changes until
    // stop(). What `restore` keeps is not written again.
    port::Task<> run(std::function<void(Order)> restore);
    void stop();

    // Requires: the order has its manifest.
    void keep(const Order& order);
    void forget(const std::string& path);
    bool is_behind(const std::string& path) const {
        return changes_.contains(path) || writing_ == path;
    }

private:
    port::Task<Result<Order>> load(std::string name);
    port::Task<Result<>> write(std::string name, std::optional<Bytes> record);

    Context& context_;
    std::string folder_;
    std::map<std::string, std::optional<Bytes>> changes_;  // by path
    std::string writing_;
    port::Signal changed_;
    bool is_stopped_ = false;
};

}  // namespace asterias::sharing
