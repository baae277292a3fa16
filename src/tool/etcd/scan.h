// tool/etcd/scan.h: reads all keys of an etcd port in pages, and walks over two ports side by side.
// Threading: one thread.
#pragma once

#include "tool/etcd/port.h"

namespace asterias::app::from_etcd {

// As a key and as the end of a range, this names all keys.
inline constexpr std::string_view kAllKeys{"\0", 1};

class Scan {
public:
    // With the revision 0, each page shows the keys as they are when it is read.
    Scan(EtcdPort& port, int64_t revision);

    // Returns null at the end. The key is valid until the next call after pop().
    Result<const etcd::KeyValue*> peek();
    void pop() { ++at_; }
    // The number of keys that the first page has reported.
    uint64_t total() const { return total_; }

private:
    Result<> read_page();

    EtcdPort& port_;
    etcd::RangeRequest request_;
    etcd::RangeResponse page_{.more = true};
    size_t at_ = 0;
    uint64_t total_ = 0, read_ = 0;
};

// Asks for the number of keys, without those of the cluster's PostgreSQL servers.
Result<int64_t> count_keys(EtcdPort& port, int64_t revision);

// Receives a key as each side has it, or null for a side that lacks it. Returns false to end.
using PairVisitor =
    std::function<Result<bool>(const etcd::KeyValue* theirs, const etcd::KeyValue* ours)>;
// Visits the keys in ascending order, except those that only the cluster's own PostgreSQL servers
// have stored. Returns false if the visitor has ended the walk.
Result<bool> walk(const char* doing, Scan& theirs, Scan& ours, const PairVisitor& visit);

// Returns how the cluster's key differs from that of the source, or an empty text.
std::string_view difference(const etcd::KeyValue* theirs, const etcd::KeyValue* ours,
                            bool is_exact);

}  // namespace asterias::app::from_etcd
