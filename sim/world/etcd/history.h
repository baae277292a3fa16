// sim/world/etcd/history.h: what the clients of the etcd port asked and were told (`world etcd=N`),
// and its judge. Revisions name the order of all writes, so the judge needs no search.
// 1. Revisions are dense, and each is a transaction that was not refused, or the end of a lease.
// 2. Each transaction and read sees the keys as they are at its revision, and that revision is not
//    before one that any client knew when the request was sent.
// 3. A watch receives all changes of its range once and in order, up to each notice of progress.
// 4. A lease lasts for its time, unless it is revoked, and takes all of its keys along.
// Threading: values and a pure function.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "base/time.h"

namespace asterias::sim {

// A key as one revision has left it. A deletion has only `key` and `mod_revision`.
struct EtcdEntry {
    std::string key;
    int64_t mod_revision = 0, create_revision = 0, version = 0;
    std::string value{};
    int64_t lease = 0;

    bool is_deletion() const { return version == 0; }
    bool operator==(const EtcdEntry&) const = default;
};

// If its guard holds, it puts one key and may delete another. Then it reads all keys.
struct EtcdRequest {
    enum class Fate : uint8_t { Unknown, Refused, Answered };
    std::string put{}, value{};  // empty for a read; no other request has this value
    int64_t lease = 0;
    std::string deleted{};
    std::string guarded{};  // if not empty, this key must have `guard` as its mod_revision
    int64_t guard = 0;
    int64_t read_at = 0;  // the revision that a read asks for, or 0
    int64_t known = 0;    // the highest revision that any client knew when it was sent

    Fate fate = Fate::Unknown;
    bool succeeded = false;
    int64_t revision = 0;
    std::vector<EtcdEntry> found{};
};

// One watch on one connection.
struct EtcdWatch {
    std::string prefix;
    int64_t from = 0, until = 0;  // it was told of all changes in these revisions
    std::vector<EtcdEntry> events{};
};

struct EtcdLease {
    Duration lasts_until{};   // at least, by its last grant or renewal that was answered
    bool is_revoked = false;  // perhaps
};

struct EtcdHistory {
    struct Revision {
        std::vector<EtcdEntry> changes;
        Duration seen{};  // first
    };
    std::map<int64_t, Revision> log;  // as the watches of all keys have seen it first
    std::vector<EtcdRequest> requests;
    std::vector<EtcdWatch> watches;
    std::map<int64_t, EtcdLease> leases;
    int64_t known = 1;      // the highest revision that any client was told
    int64_t compacted = 0;  // the highest that a client has asked for

    int64_t logged() const { return log.empty() ? 1 : log.rbegin()->first; }
};

// The first breach. Requires: the log has reached the revision of each answer.
std::optional<std::string> judge(const EtcdHistory& history);

}  // namespace asterias::sim
