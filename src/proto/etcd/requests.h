// proto/etcd/requests.h: what can be said of a request without the store: which keys it names, and
// whether it is valid. Threading: pure functions.
#pragma once

#include <functional>

#include "proto/etcd/errors.h"
#include "proto/etcd/limits.def"
#include "proto/etcd/messages.h"

namespace asterias::etcd {

// The keys from `first` to before `end`. An empty `end` means that there is none.
struct KeyRange {
    static const Table kTable;
    Bytes first{}, end{};

    // As a request names it: without `range_end` one key, and with a byte 0 all from `key` on.
    static KeyRange of(const Bytes& key, const Bytes& range_end = {});
    bool contains(const Bytes& key) const { return key >= first && (end.empty() || key < end); }
    bool is_empty() const { return !end.empty() && end <= first; }
    bool is_one_key() const;
    // The longest text with which all of its keys begin.
    std::string_view common_prefix() const;
};

Answered<> check(const RangeRequest& request);
Answered<> check(const PutRequest& request);
Answered<> check(const DeleteRangeRequest& request);
Answered<> check(const TxnRequest& request);

enum class Use : uint8_t { Read, Put, Delete };
// Visits what a valid request may do, in both branches of a transaction.
using UseVisitor = std::function<void(Use, const KeyRange&)>;
void for_each_use(const RangeRequest& request, const UseVisitor& visit);
void for_each_use(const PutRequest& request, const UseVisitor& visit);
void for_each_use(const DeleteRangeRequest& request, const UseVisitor& visit);
void for_each_use(const TxnRequest& request, const UseVisitor& visit);

}  // namespace asterias::etcd
