// edge/kafka/pacer.h: divides a long loop of a handler into turns of the event loop.
//
//     for (Pacer pacer(shard); ...;) {
//         if (pacer.is_due()) co_await pacer.pause();
//
// Threading: one shard.
#pragma once

#include "port/shard.h"
#include "port/sync.h"

namespace asterias::edge_kafka {

class Pacer {
public:
    // `shard` outlives this object.
    explicit Pacer(port::Shard& shard) : shard_(shard), since_(read()) {}

    bool is_due() const { return read() - since_ >= kWorkOfTurn; }
    // Waits as long as the work has taken, so that one request gets at most half of the shard.
    port::Task<> pause() {
        co_await port::sleep(shard_, read() - since_);
        since_ = read();
    }

private:
    static constexpr Duration kWorkOfTurn = milliseconds(1);

    Instant read() const {
        const auto stopwatch = shard_.clock().stopwatch();
        return stopwatch ? stopwatch() : shard_.clock().now();
    }

    port::Shard& shard_;
    Instant since_;
};

}  // namespace asterias::edge_kafka
