// tool/rdb/export.h: the command `asterias export`: lists the names of all keys in ascending order,
// and writes their values to an RDB file.
#pragma once

#include <deque>
#include <map>
#include <optional>
#include <vector>

#include "tool/transfer/transfer_file.h"

namespace asterias::app {

// The names of all keys of a cluster, in ascending order, each once.
//
// SCAN alone does not give that. It is ascending only within a keyspace, it may return a key twice
// that moves to another keyspace, and its cursor is lost with a node. So its ascending runs are
// collected in a file and merged. One name then says how far an export has come.
// Threading: one thread.
struct KeyName {
    uint64_t database = 0;
    std::string key;
    auto operator<=>(const KeyName&) const = default;
};

class SortedNames {
public:
    explicit SortedNames(TransferFile file) : file_(std::move(file)) {}

    Result<> add(KeyName name);
    // After all calls of add(). Returns nothing at the end.
    Result<std::optional<KeyName>> next();

private:
    Result<> advance(rdb::Input& run);

    TransferFile file_;
    KeyName last_added_;
    std::vector<uint64_t> starts_;  // of the runs that are not being read yet
    std::deque<rdb::Input> runs_;
    std::map<KeyName, rdb::Input*> heads_;  // the next name of each run
};

}  // namespace asterias::app
