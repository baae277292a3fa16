#include "core/recovery/holdings.h"

#include <algorithm>

#include "wire/members.h"
#include "wire/reader.h"
#include "wire/writer.h"

namespace asterias::recovery {
namespace {

constexpr uint8_t kHoldingsFormat = 1;
constexpr uint8_t kCampaigns = 1, kLeads = 2, kWitness = 4, kStopped = 8, kDamaged = 16;

void write_copy(wire::Writer& out, const Copy& copy) {
    out.varint(copy.group.value).varint(copy.replica.value).varint(copy.term.value);
    out.varint(copy.first.value).varint(copy.last.value).varint(copy.commit.value);
    out.varint(copy.last_term.value).u64(copy.written.value);
    out.bytes(copy.membership.voters.empty() ? Bytes() : raft::encode(copy.membership));
    out.u8(static_cast<uint8_t>((copy.campaigns ? kCampaigns : 0) | (copy.leads ? kLeads : 0) |
                                (copy.witness ? kWitness : 0) | (copy.stopped ? kStopped : 0) |
                                (copy.damaged ? kDamaged : 0)));
    out.bytes(copy.catalogue).bytes(encode(copy.boundary));
}

Result<Copy> read_copy(wire::Reader& in) {
    Copy copy{GroupId(in.varint()),  ReplicaId(in.varint()), Term(in.varint()),
              LogIndex(in.varint()), LogIndex(in.varint()),  LogIndex(in.varint()),
              Term(in.varint()),     HybridTime(in.u64())};
    if (const Bytes membership = in.bytes(); !membership.empty())
        copy.membership = TRY(raft::decode_membership(membership));
    const uint8_t flags = in.u8();
    copy.campaigns = (flags & kCampaigns) != 0;
    copy.leads = (flags & kLeads) != 0;
    copy.witness = (flags & kWitness) != 0;
    copy.stopped = (flags & kStopped) != 0;
    copy.damaged = (flags & kDamaged) != 0;
    copy.catalogue = in.bytes();
    copy.boundary = TRY(catalogue::decode_boundary(in.bytes()));
    if (!copy.replica || copy.commit > copy.last || copy.last > raft::kIndexMax ||
        std::max(copy.term, copy.last_term) > raft::kTermMax)
        in.set_failed();
    return copy;
}

}  // namespace

const Copy* Holdings::copy_of(GroupId group) const {
    const auto it = std::ranges::find(copies, group, &Copy::group);
    return it == copies.end() ? nullptr : &*it;
}

Bytes encode(const Holdings& holdings) {
    wire::Writer out;
    out.u8(kHoldingsFormat).u64(holdings.cluster.value).varint(holdings.node.value);
    out.u64(holdings.nonce).u8(static_cast<uint8_t>(holdings.life));
    out.varint(holdings.generation).u8(holdings.busy);
    members::write_member(out, holdings.connected);
    out.varint(holdings.copies.size());
    for (const Copy& copy : holdings.copies)
        write_copy(out, copy);
    out.varint(holdings.highest.size());
    for (const auto& [group, replica] : holdings.highest)
        out.varint(group.value).varint(replica.value);
    return out.take();
}

Result<Holdings> decode_holdings(const Bytes& bytes) {
    wire::Reader in(bytes);
    if (const uint8_t format = in.u8(); in.ok() && format != kHoldingsFormat)
        return fail(Errc::Unsupported, "holdings format " + std::to_string(format));
    Holdings holdings{ClusterId(in.u64()), NodeId(in.varint()), in.u64(), in.u8(),
                      in.varint(),         in.u8() != 0};
    members::read_member(in, holdings.connected);
    for (uint64_t n = in.varint(); n > 0 && in.ok(); --n)
        holdings.copies.push_back(TRY(read_copy(in)));
    for (uint64_t n = in.varint(); n > 0 && in.ok(); --n) {
        const GroupId group(in.varint());
        holdings.highest[group] = ReplicaId(in.varint());
    }
    if (!in.ok() || !in.at_end()) return fail(Errc::Corrupt, "the holdings of a node are invalid");
    return holdings;
}

}  // namespace asterias::recovery
