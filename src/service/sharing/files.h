// service/sharing/files.h: the files that an agent shares or fetches, with the commands
//   share PATH RATE
//   fetch PATH RATE ID WAIT_MS new|keep|replace     (`keep` and `replace` if PATH exists)
//   shares [PATH]
//   unshare PATH|ID
// `share` and `fetch` return at once, and `shares PATH` shows their progress. A complete file is
// recorded in the agent's directory, and is shared again after a restart. Threading: one shard.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>

#include "port/scope.h"
#include "port/sync.h"
#include "service/sharing/limits.def"
#include "service/sharing/transfer.h"

namespace asterias::sharing {

// The records of the whole files that an agent shares, one for each path
// (docs/internals/formats/sharing.md). A record that fails costs a warning. Threading: one shard.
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

class Files final : public agent::Part, Link::Owner {
public:
    // `dht` must stay alive until close() has finished.
    Files(agent::Host& host, Dht& dht, swarm::Hash hash, IsOwnFile is_own_file);

    void on_stream(NodeId from, std::unique_ptr<agent::Stream> stream) override;
    void on_member(const agent::Member& member) override;
    void tick() override;
    port::Task<> close() override;

private:
    // A connection that is not yet assigned to a file transfer.
    struct Guest {
        std::unique_ptr<Link> link;
        Instant deadline;
    };

    Result<std::string> share(const agent::Words& arguments);
    Result<std::string> fetch(const agent::Words& arguments);
    Result<std::string> list(const agent::Words& arguments);
    Result<std::string> unshare(const agent::Words& arguments);

    Result<std::string> start(Order order);
    void remove(const std::string& path);
    // Returns the most complete transfer of the file `id`, or null.
    Transfer* holder_of(const std::string& id) const;
    void on_change(const Order& order);
    json::Object describe(const Transfer& transfer) const;

    void on_message(Link& link, const swarm::Message& message) override;
    void on_lost(Link& link) override { guests_.erase(&link); }

    Context context_;
    port::Scope scope_;
    SharedFileRecords file_records_;
    std::map<std::string, std::shared_ptr<Transfer>> transfers_;  // by path
    std::multiset<std::string> announcing_;                       // ids being announced
    std::map<Link*, Guest> guests_;
};

}  // namespace asterias::sharing
