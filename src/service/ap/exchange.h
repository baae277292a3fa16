// service/ap/exchange.h: finds where two copies differ, and moves cells between copies. Every step
// may be done twice or left half done. Threading: one shard. The placement of the copies that a
// task is given outlives that task.
#pragma once

#include "service/ap/links.h"

namespace asterias::ap {

struct Figures {
    explicit Figures(Registry& registry);
    Counter &sloppy_writes, &read_repairs, &hints, &repaired, &repair_bytes, &purged;
};

class Exchange {
public:
    // The references outlive this object.
    Exchange(Links& links, Figures& figures) : links_(links), figures_(figures) {}

    // One order that is given kOrderTime. Nothing if it has failed.
    port::Task<std::optional<Report>> ask(const RingCopy* copy, Order order);
    // Merges the cells below these ids. Returns how many were news, or nothing after a failure.
    port::Task<std::optional<uint64_t>> transfer(const RingCopy* from, const RingCopy* to,
                                                 std::vector<Bytes> parts);
    // The ids of the buckets of a key in which the two differ.
    port::Task<std::optional<std::vector<Bytes>>> differing_buckets(const RingCopy* one,
                                                                    const RingCopy* other,
                                                                    Bytes key);
    enum class Way : bool { ToOther, Both };
    // Repairs the segments of the mask. Returns as transfer().
    port::Task<std::optional<uint64_t>> compare(const RingCopy* one, const RingCopy* other,
                                                Mask mask, Way way);
    // Gives each cell to those of its holders that can be reached, except `from`. Returns the cells
    // that all holders have now. The verb is Merge or Drop. Requires: `deadline` was set before the
    // cells were read.
    port::Task<std::vector<Item>> give(const Placement& placement, const RingCopy* from, Verb verb,
                                       std::vector<Item> cells, Instant deadline,
                                       uint64_t generation = 0);
    // Gives unsynchronised cells of a copy to their holders, and confirms them. Returns how many.
    port::Task<size_t> synchronise(const Placement& placement, const RingCopy* copy,
                                   std::vector<Item> cells, Instant deadline);

private:
    using Both = std::optional<std::pair<Report, Report>>;
    port::Task<Both> ask_both(const RingCopy* one, const RingCopy* other, Order order);
    port::Task<std::optional<Mask>> differing_segments(const RingCopy* one, const RingCopy* other,
                                                       Mask mask);
    void count(const Links::Sent& order, const Heard& heard);

    Links& links_;
    Figures& figures_;
};

}  // namespace asterias::ap
