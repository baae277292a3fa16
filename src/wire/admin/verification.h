// wire/admin/verification.h: the progress and the result of a comparison of copies (/v1/verify).
#pragma once

#include "wire/admin/fields.h"

namespace asterias::admin {

struct VerifiedKeyspace {
    // The values of `state`. The first three change by themselves.
    static constexpr std::string_view kWaiting = "waiting", kComparing = "comparing",
                                      kMending = "mending", kEqual = "equal", kMended = "mended",
                                      kFaulty = "faulty", kIncomplete = "incomplete";

    std::string keyspace;
    std::string state{kWaiting};
    uint64_t records = 0, bytes = 0;  // of one copy, so far
    // Nodes whose copies are equal, are damaged or differ from those, and could not be compared.
    std::vector<uint64_t> sound{}, faulty{}, absent{};
    std::string what{};  // is wrong, or empty
    JSON_FIELDS(keyspace, state, records, bytes, sound, faulty, absent, what)

    bool is_final() const { return state != kWaiting && state != kComparing && state != kMending; }
    bool is_well() const { return state == kEqual || state == kMended; }
};

struct Verification {
    uint64_t id = 0;    // or 0 if the node that was asked knows no such verification
    uint64_t node = 0;  // that runs it
    bool report_only = false, done = false;
    std::vector<VerifiedKeyspace> keyspaces{};
    JSON_FIELDS(id, node, report_only, done, keyspaces)
};

}  // namespace asterias::admin
