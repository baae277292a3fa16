#include "facet/topic/producer_list.h"

#include "facet/topic/log.h"

namespace asterias::topic {

ProducerList list_producers(Logs& logs, const ListProducers& request) {
    constexpr size_t kProducersOfPage = 1024;
    const Log* log = logs.find(request.partition);
    if (!log) return {Refusal::UnknownPartition};
    const auto found = logs.store.page_from(
        log->key(Part::Producer), log->key(Part::Producer, request.from), kProducersOfPage);
    ProducerList list{.page = {.has_more = found.has_more}};
    for (const auto& [key, value] : found.items) {
        const ProducerState state = members::decode<ProducerState>(value).value();
        list.page.items.push_back({{last_number_in(key), state.epoch},
                                   state.batches.empty() ? -1 : state.batches.back().last,
                                   state.seen_ms,
                                   state.number > 0,
                                   state.transaction.value_or(-1)});
    }
    return list;
}

}  // namespace asterias::topic
