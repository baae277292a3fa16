// The record of recoveries and the holdings of a node. If the decoder accepts an input, its
// encoding decodes to the same value. The planner takes any holdings.
#include <cstdlib>

#include "core/recovery/plan.h"

using namespace asterias;

namespace {

void require(bool condition) {
    if (!condition) std::abort();
}

void plan_with(const recovery::Holdings& holdings) {
    catalogue::Catalogue known;
    known.next = KeyspaceId(2);
    known.keyspaces.push_back({.id = KeyspaceId(1), .name = "default", .members = {{NodeId(1)}}});
    known.nodes.push_back({holdings.node});
    const auto plan = recovery::make_plan(known, {holdings});
    require(plan && plan->lost.empty() && plan->fates.size() == 2);
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    const Bytes bytes = Bytes::copy({reinterpret_cast<const char*>(data), size});
    if (const auto record = recovery::decode_record(bytes); record && size > 0)
        require(recovery::decode_record(encode(*record)).value() == *record);
    if (const auto holdings = recovery::decode_holdings(bytes)) {
        require(recovery::decode_holdings(encode(*holdings)).value() == *holdings);
        plan_with(*holdings);
    }
    return 0;
}
