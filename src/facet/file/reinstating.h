// facet/file/reinstating.h: puts versions back as a backup has them, with their IDs and times
// (ADR 0109).
// 1. It causes no event, never weakens a lock, and widens the ACL of no version that exists.
// 2. Each step is atomic and may be repeated. A refusal leaves the steps before it done.
// Threading: pure functions.
#pragma once

#include "facet/file/records.h"

namespace asterias::file {

// No two writes to a key agree in all of this, and a restore keeps it.
inline bool is_same_version(const Name& one, const Name& other) {
    const auto traits = [](const Name& name) {
        return std::tuple(name.id(), name.is_marker, name.entry.bytes, name.entry.modified_ms,
                          std::string_view(name.entry.etag));
    };
    return traits(one) == traits(other);
}

struct Reinstate {
    static constexpr Call kCall = Call::Reinstate;
    using Answer = Nothing;
    struct Step {
        enum class Kind : uint8_t {
            Withdraw,  // destroys the version with the ID of `name`
            Keep,      // gives the same version its saved attributes
            Write,     // adds the version, or replaces the one with its ID
            // Newer versions are locked. A copy of `name` goes on top of them, or a delete marker.
            Cover,
        };
        Kind kind{};
        std::string key{};
        Name name{};
        Labels labels{};
        Manifest manifest{};  // for Write; its extents are the parts of `upload`, unless that is 0
        uint64_t upload = 0;
        WIRE_FIELDS(kind, key, name, labels, manifest, upload)
    };
    struct Waiting {
        std::string outbox{};
        Bytes message{};
        WIRE_FIELDS(outbox, message)
    };
    std::string bucket{};
    std::vector<Step> steps{};
    bool ends_versioning = false;   // if it is suspended, and the bucket has no older versions
    std::vector<Waiting> events{};  // these are added to their outboxes each time
    std::string lifecycle{};        // rules to put, which begin with a pause
    WIRE_FIELDS(bucket, steps, ends_versioning, events, lifecycle)
};

class Store;
FileOutcome<Nothing> reinstate(Store& store, const Reinstate& call);

}  // namespace asterias::file
