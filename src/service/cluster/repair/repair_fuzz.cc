// The payloads of `scrub`, `renew` and `opinion`, and a ledger, from a peer that says anything.
// If a payload decodes, then encoding and decoding it again must give the same value.
#include <cstdlib>

#include "service/cluster/repair/ledger.h"
#include "service/cluster/repair/second_opinion.h"
#include "service/cluster/repair/verdict.h"

using namespace asterias;
using namespace asterias::node;

namespace {

template <typename T>
void read_twice(const Bytes& bytes, Result<T> (*decode)(const Bytes&)) {
    const auto read = decode(bytes);
    if (read && decode(encode(*read)) != *read) std::abort();
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* bytes, size_t size) {
    const Bytes data = Bytes::copy({reinterpret_cast<const char*>(bytes), size});
    read_twice(data, decode_scrub_request);
    read_twice(data, decode_scrub_reply);
    read_twice(data, decode_renew_request);
    std::ignore = decode_opinion_request(data);
    catalogue::Catalogue known;
    known.nodes.push_back({.node = NodeId(1)});
    known.sections[catalogue::Section::Scrub] = data;
    Ledger ledger = ledger_of(known);
    ledger.prune(known, {});
    for (const Repair& repair : std::vector(ledger.repairs))
        std::ignore = ledger.add(repair);
    return 0;
}
