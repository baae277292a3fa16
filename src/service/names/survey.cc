// Measures the size of the registry. Each node's Keeper reports the findings about the names.
#include "facet/names/requests.h"
#include "facet/parse/use.h"
#include "service/cluster/access.h"

namespace asterias::node {
namespace {

port::Task<Result<Findings>> measure_names(ClusterAccess& access) {
    kv::Command question = names::command_of(names::Call::Changes, {Bytes::literal("0")});
    question.number2 = kv::kAskForUse;
    const kv::Reply used = CO_TRY(co_await access.ask_facet(std::move(question)));
    Findings found;
    if (used.kind == kv::Reply::Kind::Integer)
        found.uses["names-bytes-max"] = static_cast<uint64_t>(used.integer);
    co_return found;
}

}  // namespace

Feature names_feature() { return {.facet = kv::Facet::Names, .find = measure_names}; }

}  // namespace asterias::node
