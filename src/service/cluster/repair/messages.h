// service/cluster/repair/messages.h: the payloads of the calls `scrub` and `renew`
// (docs/internals/formats/repair.md). Threading: values.
#pragma once

#include "service/replica/scrub/digest.h"

namespace asterias::node {

inline constexpr uint64_t kSliceBytesMax = 4 * 1024 * 1024;

struct ScrubRequest {
    enum class Step : uint8_t {
        Look = 1,     // only whether the copy is there and healthy
        Hold = 2,     // a follower applies nothing more for a moment, and names its position
        Freeze = 3,   // the leader takes a view at `index` or later, and names its position
        Digest = 4,   // of `slice`, in a view at exactly `index`
        Release = 5,  // instead of a Digest: the copy goes on
        Keep = 6,     // the records of `slice` are written into the file with the number `index`
    };
    Step step = Step::Look;
    ClusterId cluster;
    GroupId group;
    ReplicaId replica;
    uint64_t token = 0;  // the same in the steps of one slice
    LogIndex index{};
    replica::SliceBounds slice{};
    bool notes_damage = false;  // a copy that cannot be read counts as damaged from now on
    bool operator==(const ScrubRequest&) const = default;
};

struct ScrubReply {
    enum class Health : uint8_t { Well = 0, Damaged = 1, Unreadable = 2 };
    Health health = Health::Well;
    std::string why{};
    bool repairs = true;  // the setting of the node
    LogIndex index{};
    replica::Digest digest{};
    bool operator==(const ScrubReply&) const = default;
};

// From a node whose directory is damaged.
struct RenewRequest {
    ClusterId cluster;
    NodeId node;
    Incarnation start;  // the last one of that directory
    std::string why;
    Bytes join{};  // a JoinRequest, or empty to ask whether the other copies are healthy
    bool operator==(const RenewRequest&) const = default;
};

// Errors of decoding: Corrupt.
Bytes encode(const ScrubRequest& request);
Result<ScrubRequest> decode_scrub_request(const Bytes& bytes);
Bytes encode(const ScrubReply& reply);
Result<ScrubReply> decode_scrub_reply(const Bytes& bytes);
Bytes encode(const RenewRequest& request);
Result<RenewRequest> decode_renew_request(const Bytes& bytes);

}  // namespace asterias::node
