// edge/etcd/large_range.h: a Range whose response is too long for one reply of the leader.
// 1. It counts the keys, and then reads them in pages, all at one revision. The client receives one
//    response.
// 2. If the shard runs short of memory, a request with a limit gets fewer keys and `more`, but
//    never less than one reply could have held. A request without a limit gets all keys or an
//    error, because its client may not look at `more`.
// Threading: one shard.
#pragma once

#include "edge/etcd/call.h"

namespace asterias::edge_etcd {

class LargeRange {
public:
    // The call owns this.
    explicit LargeRange(Call& call) : call_(call), parts_(call.parts()) {}
    LargeRange(const LargeRange&) = delete;
    ~LargeRange() { parts_.gathered_bytes -= bytes_; }

    // Only a request for ascending keys can be divided.
    static bool can_read(const etcd::RangeRequest& request);
    // Answers the call, or fails it. Requires: can_read(request).
    void read(const etcd::RangeRequest& request);

private:
    using Take = void (LargeRange::*)(etcd::RangeResponse response, int64_t revision);

    void ask(etcd::Step step, const etcd::RangeRequest& request, Take take);
    void take_count(etcd::RangeResponse counted, int64_t revision);
    void take_page(etcd::RangeResponse page, int64_t revision);
    void keep(std::vector<etcd::KeyValue> keys);
    void answer(bool has_more);

    Call& call_;
    Parts& parts_;
    etcd::RangeRequest rest_;  // what is still to be read
    bool is_of_present_ = false;
    int64_t revision_ = 0, count_ = 0;  // for the response
    std::deque<Bytes> pieces_;
    size_t bytes_ = 0;         // of the pieces
    size_t stored_bytes_ = 0;  // of their keys and values
};

}  // namespace asterias::edge_etcd
