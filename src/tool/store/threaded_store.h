// tool/store/threaded_store.h: the store of the scheduled backups as a port::ObjectStore: its
// blocking calls, and the threads that run them for a node.
#pragma once

#include <chrono>
#include <map>
#include <mutex>
#include <set>

#include "port/object_store.h"
#include "port/sync.h"
#include "runtime/epoll/workers.h"
#include "tool/archive/seal.h"
#include "tool/store/backup_store.h"
#include "tool/store/stream_store.h"

namespace asterias::app {

// The calls of port::ObjectStore in their blocking form, with the same promises
// (docs/internals/formats/backup.md).
//
// A store whose header is missing or has changed counts as failing. So a directory that is not
// mounted takes no file, and a server that answers every request with 404 hides none.
// Threading: any thread.
class SealedStore {
public:
    struct SealedStoreParts {
        std::unique_ptr<Store> files;  // its calls may run on several threads at once
        std::string target;
        Bytes header;
        archive::Seal seal;
        std::string warning{};  // a likely cause of failures, which their errors mention
    };
    explicit SealedStore(SealedStoreParts parts) : parts_(std::move(parts)) {}

    Result<> put(const std::string& name, const Bytes& plain);
    Result<Bytes> get(const std::string& name);
    Result<Store::Sizes> list(const std::string& folder);
    Result<> remove(const Store::Names& names);
    void cancel() { parts_.files->cancel(); }

private:
    using Clock = std::chrono::steady_clock;

    Result<> write(const std::string& name, const Bytes& plain);
    Result<> check_header();
    Result<> check_header_if_due();
    std::unexpected<Error> about(const std::string& name, Error error);

    const SealedStoreParts parts_;
    std::mutex mutex_;
    std::set<std::string> writing_;
    Clock::time_point header_due_{};
};

// The store of the scheduled backups on a node. Threads compress, encrypt and transfer the files,
// and the shard only waits.
// A thread may hang for good in a directory whose server is gone. Its call still ends at the
// deadline, and the node can still stop.
// Threading: one shard, which outlives the store or has closed it.
class SealedStore;

class ThreadedStore final : public port::ObjectStore,
                            public std::enable_shared_from_this<ThreadedStore> {
public:
    // Does not contact the store. Errors: Corrupt, Unsupported, Limit (no thread can be started).
    static Result<std::shared_ptr<ThreadedStore>> open(port::Shard& shard, const Ticket& ticket);
    ~ThreadedStore() override;

    port::Task<Result<>> put(std::string name, Bytes plain) override;
    port::Task<Result<Bytes>> get(std::string name) override;
    port::Task<Result<Sizes>> list(std::string folder) override;
    port::Task<Result<>> remove(std::vector<std::string> names) override;

    // Makes all running and later calls fail with Closed.
    void close();
    // Blocks until the threads are idle, or for `most`. Requires: the store is closed.
    void wait_for_threads(Duration most);

private:
    struct StoreOutcome {
        Bytes content{};
        Sizes sizes{};
    };
    using Work = std::function<Result<StoreOutcome>(SealedStore&)>;
    struct Shared;

    ThreadedStore(port::Shard& shard, std::string target, std::shared_ptr<Shared> shared);
    port::Task<Result<StoreOutcome>> run(Work work);
    void finish(uint64_t call, Result<StoreOutcome> outcome);

    port::Shard& shard_;
    const std::string target_;
    const std::shared_ptr<Shared> shared_;
    std::shared_ptr<runtime::Workers> threads_;
    std::map<uint64_t, port::OneShot<Result<StoreOutcome>>*> waiting_;
    uint64_t calls_ = 0;
    bool is_closed_ = false;
};

}  // namespace asterias::app
