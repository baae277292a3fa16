// service/stream/system_keys.h: the records that the readers of the stream keep in `system`.
// `access` and `key` outlive the tasks. Errors: Closed; Unavailable (a write may have happened).
// Threading: shard 0.
#pragma once

#include "core/stream/lineage.h"
#include "core/stream/types.h"
#include "service/cluster/access.h"

namespace asterias::stream {

template <typename T>
struct Versioned {
    int64_t version = 0;
    T value{};  // is empty if the key is missing
};

port::Task<Result<Versioned<Bytes>>> read_key(node::ClusterAccess& access, std::string_view key);
// Returns false if the key no longer has the version. It also works on a nearly full disk.
port::Task<Result<bool>> write_key(node::ClusterAccess& access, std::string_view key,
                                   Versioned<Bytes> next);

constexpr std::string_view lineage_key(Reader reader) {
    return reader == Reader::Store ? "backup-lineage" : "standby-lineage";
}
// These read and write that key. Errors: also Corrupt, Unsupported.
port::Task<Result<Versioned<Lineage>>> read_lineage(node::ClusterAccess& access, Reader reader);
port::Task<Result<bool>> write_lineage(node::ClusterAccess& access, Reader reader,
                                       const Versioned<Lineage>& next);

}  // namespace asterias::stream
