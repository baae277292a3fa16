#include "service/cluster/repair/verdict.h"

#include <algorithm>

#include "base/mutant.h"
#include "wire/reader.h"
#include "wire/writer.h"

namespace asterias::node {
namespace {

using CopyState = ComparedCopy::State;

size_t count_copies(const Comparison& comparison, const auto& fits) {
    return static_cast<size_t>(std::ranges::count_if(
        comparison.copies, [&](const ComparedCopy& c) { return c.votes && fits(c); }));
}

size_t holders_of(const Digests& digests, const replica::Digest& digest) {
    return static_cast<size_t>(
        std::ranges::count(digests, digest, [](const auto& entry) { return entry.second; }));
}

// Returns a text such as "node 1" or "nodes 1, 2 and 3".
std::string nodes_text(const std::vector<NodeId>& nodes) {
    std::string text = nodes.size() == 1 ? "node " : "nodes ";
    for (size_t i = 0; i < nodes.size(); ++i)
        text += (i == 0 ? "" : i + 1 < nodes.size() ? ", " : " and ") + to_string(nodes[i]);
    return text;
}

}  // namespace

Comparison comparison_of(const admin::GroupMembers& members) {
    Comparison comparison{GroupId(members.group), NodeId(members.leader)};
    for (const auto& m : members.members) {
        ComparedCopy copy{NodeId(m.node), ReplicaId(m.replica), m.witness, !m.is_learner()};
        comparison.copies.push_back(std::move(copy));
    }
    std::ranges::sort(comparison.copies, {}, &ComparedCopy::node);
    return comparison;
}

ComparedCopy* Comparison::on(NodeId node) {
    const auto found = std::ranges::find(copies, node, &ComparedCopy::node);
    return found == copies.end() ? nullptr : &*found;
}

std::vector<NodeId> Comparison::nodes(CopyState state) const {
    std::vector<NodeId> found;
    for (const ComparedCopy& copy : copies)
        if (copy.state == state && (copy.is_faulty() || (copy.votes && !copy.witness)))
            found.push_back(copy.node);
    return found;
}

bool Comparison::has_fault() const { return std::ranges::any_of(copies, &ComparedCopy::is_faulty); }

Result<void> Comparison::check_quorum() const {
    const size_t voters = count_copies(*this, [](const auto&) { return true; });
    const size_t sound =
        count_copies(*this, [](const auto& c) { return c.state == CopyState::Sound; });
    if (!nodes(CopyState::Disputed).empty())
        return fail(Errc::Conflict, "no majority of the replicas agrees on the content");
    if (nodes(CopyState::Sound).empty())
        return fail(Errc::Conflict, voters == 1 ? "there is no other replica"
                                                : "no other full replica is known to be healthy");
    if (2 * sound <= voters)
        return fail(Errc::Conflict, "only " + std::to_string(sound) + " of " +
                                        std::to_string(voters) +
                                        " replicas can be confirmed as healthy");
    return {};
}

FaultyCopy Comparison::to_repair(const ComparedCopy& copy) const {
    FaultyCopy faulty{group, copy.replica, copy.witness, copy.votes ? 0u : 1u};
    for (const ComparedCopy& other : copies) {
        faulty.voters += other.votes;
        if (other.votes && other.state == CopyState::Sound) faulty.sound.push_back(other.replica);
    }
    return faulty;
}

std::string Comparison::describe() const {
    std::string text;
    const auto say = [&text](const std::string& part) {
        text += (text.empty() ? "" : "; ") + part;
    };
    if (!mended.empty())
        say("some data on " + nodes_text({mended.begin(), mended.end()}) + " was damaged");
    if (has_lost_values) say("some data is damaged on all replicas, and asterias why names it");
    if (const auto disputed = nodes(CopyState::Disputed); !disputed.empty())
        say("the replicas on " + nodes_text(disputed) + " differ");
    for (const ComparedCopy& copy : copies) {
        const std::string name = "the replica on node " + to_string(copy.node);
        if (copy.state == CopyState::Differs)
            say(name + " differs from " + copy.why);
        else if (copy.state == CopyState::Absent && copy.votes && !copy.witness)
            say(name + " was not compared (" + copy.why + ")");
        else if (copy.state == CopyState::Damaged)
            say(name + " is damaged or stopped (" + copy.why + ")");
        else if (copy.state == CopyState::Unreadable)
            say(name + " is damaged (" + copy.why + ")");
    }
    return text;
}

bool are_equal(const Digests& digests) {
    return digests.empty() || holders_of(digests, digests.begin()->second) == digests.size();
}

bool split_alike(const Digests& a, const Digests& b) {
    if (a.size() != b.size()) return false;
    for (const auto& [one, of_one] : a)
        for (const auto& [other, of_other] : a)
            if (!b.contains(one) || !b.contains(other) ||
                (of_one == of_other) != (b.at(one) == b.at(other)))
                return false;
    return true;
}

std::optional<replica::Digest> judge_slice(Comparison& comparison, const Digests& digests,
                                           const replica::SliceBounds& slice) {
    if (are_equal(digests)) return digests.begin()->second;
    const size_t full = count_copies(comparison, [](const auto& c) { return !c.witness; });
    auto right = std::ranges::find_if(
        digests, [&](const auto& entry) { return 2 * holders_of(digests, entry.second) > full; });
    if (MUTANT(repair_believes_leader)) right = digests.find(comparison.leader);
    std::vector<NodeId> agreeing;
    for (const auto& [node, digest] : digests)
        if (right != digests.end() && digest == right->second) agreeing.push_back(node);
    for (const auto& [node, digest] : digests) {
        if (std::ranges::binary_search(agreeing, node)) continue;
        ComparedCopy& copy = *comparison.on(node);
        copy.state = agreeing.empty() ? CopyState::Disputed : CopyState::Differs;
        copy.why = agreeing.empty() ? "" : "those on " + nodes_text(agreeing);
        if (copy.differing.size() < kKeptSlicesMax) copy.differing.push_back(slice);
    }
    if (agreeing.empty()) return std::nullopt;
    return right->second;
}

RepairStep next_step(const FaultyCopy& copy, NodeId node, const admin::GroupMembers& members) {
    using Kind = RepairStep::Kind;
    const auto* held = members.on(node.value);
    const bool is_old = held && held->replica == copy.replica.value;
    if (!members.settled && !(is_old && held->is_learner())) return {Kind::Wait};
    size_t voters = 0, sound = 0, heard = 0;
    bool led_well = false;
    NodeId heir;
    for (const auto& m : members.members) {
        voters += m.is_voter();
        if (!m.is_voter() || !std::ranges::count(copy.sound, ReplicaId(m.replica))) continue;
        ++sound;
        if (m.heard != true) continue;
        ++heard;
        if (m.witness) continue;
        led_well |= m.node == members.leader;
        if (!heir || m.match > members.on(heir.value)->match) heir = NodeId(m.node);
    }
    if (!is_old && (held || voters >= copy.voters)) return {Kind::Done};
    // Too few of the replicas that were found sound are still voters to justify the repair.
    if (is_old && 2 * sound <= voters) return {Kind::GiveUp};
    if (is_old && (2 * heard <= voters || !heir)) return {Kind::Wait};
    // A sound replica must lead, because the new replica gets its data from the leader.
    if (!led_well && heir) return {Kind::Transfer, heir};
    return {is_old ? Kind::Remove : Kind::Add};
}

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
