// Fuzzes one group with a sequence of orders, and the record of `system` with the same bytes. The
// group must decode all that it stores, must write nothing outside itself, and must be able to
// apply every batch that it has staged.
#include <algorithm>
#include <cstdlib>

#include "core/catalogue/catalogue.h"
#include "core/standby/keyspaces.h"
#include "core/standby/model_group.h"

using namespace asterias;
using namespace asterias::standby;

namespace {

void require(bool condition) {
    if (!condition) std::abort();
}

void check_keys(const ModelGroup& group) {
    std::vector<Bytes> prefixes = kv::content_prefixes(group.id, catalogue::keyspace_of(group.id));
    prefixes.push_back(catalogue::boundary_key(group.id));
    for (const auto& [key, value] : group.state)
        require(std::ranges::any_of(
            prefixes, [&](const Bytes& prefix) { return key.view().starts_with(prefix.view()); }));
}

void apply_all(ModelGroup& group) {
    const uint64_t epoch = group.boundary().role.epoch;
    std::optional<Report> report = group.take({.verb = Verb::Hide, .epoch = epoch});
    while (report && report->progress.applied < report->progress.staged) {
        report =
            group.take({.verb = Verb::Apply, .epoch = epoch, .batch = report->progress.staged});
        require(report.has_value());
    }
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* bytes, size_t size) {
    const Bytes input = Bytes::copy({reinterpret_cast<const char*>(bytes), size});
    std::ignore = stream::decode<Record>(input);
    std::ignore = stream::decode<Fork>(input);
    std::ignore = stream::decode<Report>(input);
    ModelGroup group;
    for (wire::Reader in(input); in.ok() && !in.at_end();) {
        const kv::Command command{.op = kv::Op::Boundary, .values = {in.bytes()}};
        if (!is_order(command)) continue;
        if (const auto order = order_of(command)) group.take(*order);
    }
    apply_all(group);
    check_keys(group);
    return 0;
}
