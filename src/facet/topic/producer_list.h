// facet/topic/producer_list.h: the call that lists the producers that a partition remembers.
// Threading: values.
#pragma once

#include "facet/topic/calls.h"

namespace asterias::topic {

class Logs;

struct ProducerView {
    records::Producer producer{};
    int32_t last_sequence = -1;  // -1 if its epoch has no batch
    int64_t seen_ms = 0;
    bool is_transactional = false;
    int64_t transaction = -1;  // the first offset of its open transaction
    WIRE_FIELDS(producer, last_sequence, seen_ms, is_transactional, transaction)
};
struct ProducerList {
    Refusal refusal = Refusal::None;
    kv::Page<ProducerView> page{};  // sorted by ID
    WIRE_FIELDS(refusal, page)
};
struct ListProducers {
    static constexpr Call kCall = Call::ListProducers;
    Partition partition{};
    int64_t from = 0;  // the lowest producer ID
    WIRE_FIELDS(partition, from)
};

ProducerList list_producers(Logs& logs, const ListProducers& request);

}  // namespace asterias::topic
