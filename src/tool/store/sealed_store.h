// tool/store/sealed_store.h: the calls of port::ObjectStore in their blocking form, with the same
// promises (docs/internals/formats/backup.md).
//
// A store whose header is missing or has changed counts as failing. So a directory that is not
// mounted takes no file, and a server that answers every request with 404 hides none.
// Threading: any thread.
#pragma once

#include <chrono>
#include <mutex>
#include <set>

#include "tool/archive/seal.h"
#include "tool/store/backup_store.h"

namespace asterias::app {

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

}  // namespace asterias::app
