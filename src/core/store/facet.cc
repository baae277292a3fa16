#include "core/store/facet.h"

#include "core/store/run.h"

namespace asterias::kv {

Command facet_call(Facet facet, int64_t number, std::vector<Bytes> values) {
    return {.op = Op::Call,
            .facet = facet,
            .database = kFacetDatabase,
            .number = number,
            .keys = {kFacetKey},
            .values = std::move(values)};
}

void ring(Run& run, std::string_view bell) {
    run.writes.push_back({data_key(run.keyspace(), kBellDatabase, bell), {}});
}

void ring_all(Run& run) {
    const Bytes all = database_prefix(run.keyspace(), kBellDatabase);
    run.remove_range(all, after_prefix(all));
}

}  // namespace asterias::kv
