// service/replica/leader/costs.h: what an evaluation adds to a round and to its entry.
#pragma once

#include "core/store/evaluation.h"

namespace asterias::replica {

size_t stored_records(const std::vector<kv::Write>& writes);
size_t logged_bytes(const std::vector<kv::Write>& writes);
// At most: its effects, its session's head, and the answer that the session table keeps.
size_t logged_bytes(const kv::Evaluation& evaluation);
// Whether the session table would keep the reply, by its size. Most are far below the limit, and
// are not encoded to know that.
bool is_small(const kv::Reply& reply);

// One command of a facet can carry hundreds of messages, and each node needs some microseconds for
// each. Short rounds keep the other groups of the shard from waiting behind them.
uint64_t facet_work(const std::vector<const kv::Record*>& records,
                    const kv::Evaluation& evaluation);

}  // namespace asterias::replica
