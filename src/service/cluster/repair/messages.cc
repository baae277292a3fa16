#include "service/cluster/repair/messages.h"

#include "wire/reader.h"
#include "wire/writer.h"

namespace asterias::node {

Bytes encode(const ScrubRequest& r) {
    wire::Writer out;
    out.u8(std::to_underlying(r.step)).u64(r.cluster.value).varint(r.group.value);
    out.varint(r.replica.value).u64(r.token).varint(r.index.value);
    out.bytes(r.slice.from).varint(r.slice.bytes).u8(r.notes_damage);
    return out.take();
}

Result<ScrubRequest> decode_scrub_request(const Bytes& bytes) {
    using Step = ScrubRequest::Step;
    wire::Reader in(bytes);
    ScrubRequest r{static_cast<Step>(in.u8()),
                   ClusterId(in.u64()),
                   GroupId(in.varint()),
                   ReplicaId(in.varint()),
                   in.u64(),
                   LogIndex(in.varint()),
                   {in.bytes(), in.varint()},
                   in.u8() != 0};
    if (!in.ok() || !in.at_end() || r.step < Step::Look || r.step > Step::Keep ||
        r.slice.bytes > kSliceBytesMax)
        return fail(Errc::Corrupt, "the request to compare a copy is invalid");
    return r;
}

Bytes encode(const ScrubReply& r) {
    wire::Writer out;
    out.u8(std::to_underlying(r.health)).bytes(r.why).u8(r.repairs).varint(r.index.value);
    out.u64(r.digest.hash).varint(r.digest.records).varint(r.digest.bytes).bytes(r.digest.next);
    return out.take();
}

Result<ScrubReply> decode_scrub_reply(const Bytes& bytes) {
    wire::Reader in(bytes);
    ScrubReply r{static_cast<ScrubReply::Health>(in.u8()),
                 in.bytes().str(),
                 in.u8() != 0,
                 LogIndex(in.varint()),
                 {in.u64(), in.varint(), in.varint(), in.bytes()}};
    if (!in.ok() || !in.at_end() || r.health > ScrubReply::Health::Unreadable)
        return fail(Errc::Corrupt, "the answer about a copy is invalid");
    return r;
}

Bytes encode(const RenewRequest& r) {
    wire::Writer out;
    out.u64(r.cluster.value).varint(r.node.value).u64(r.start.value).bytes(r.why).bytes(r.join);
    return out.take();
}

Result<RenewRequest> decode_renew_request(const Bytes& bytes) {
    wire::Reader in(bytes);
    RenewRequest r{ClusterId(in.u64()), NodeId(in.varint()), Incarnation(in.u64()),
                   in.bytes().str(), in.bytes()};
    if (!in.ok() || !in.at_end())
        return fail(Errc::Corrupt, "the request to renew a directory is invalid");
    return r;
}

}  // namespace asterias::node
