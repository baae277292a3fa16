// facet/consumer/transactions.h: producer IDs, and the coordinator of Kafka's transactions.
// 1. A transaction is open, then decided, then complete. Its offsets take effect with the decision.
// 2. The next one opens only when the last one is complete, and has a higher number.
// 3. Each transactional ID has one lease. It aborts an open transaction, calls the gateways for a
//    decided one, and forgets an ID that is not used.
#pragma once

#include "facet/consumer/store.h"

namespace asterias::consumer {

// The gateway that has asked for a decision has so long to complete it, before all are called.
inline constexpr int64_t kFinishMs = 2000;

Answer<Grant> init_producer(Store& store, const InitProducer& request);
Answer<Numbered> extend_transaction(Store& store, const Extend& request);
Answer<Done> commit_later(Store& store, const CommitLater& request);
Answer<Done> decide_transaction(Store& store, const Decide& request);
Answer<Decisions> read_decided(Store& store, const ReadDecided& request);
Answer<Done> complete_transaction(Store& store, const Complete& request);
void on_transaction_timer(Store& store, const std::string& transactional_id);

}  // namespace asterias::consumer
