// An empty directory takes the place of a node whose directory is lost (ADR 0015).
#include <algorithm>

#include "port/sync.h"
#include "service/node/calls.h"
#include "service/node/findings.h"
#include "service/node/keyspaces.h"
#include "service/node/node.h"
#include "wire/fields.h"

namespace asterias::node {
namespace {

constexpr Duration kAnswerTime = seconds(1);

// Majorities of two different address books need not meet, so the catalogue decides as well.
Result<catalogue::Catalogue> with_life(const catalogue::Catalogue& now, const JoinRequest& request,
                                       uint64_t life) {
    catalogue::Member member = TRY(member_named(now, request.replace));
    if (!check_changeable(now) || (member.life == life && member.nonce == request.nonce))
        return now;
    if (member.life >= life)
        return fail(Errc::Conflict, "the place was given to another directory at the same time");
    member.life = life;
    member.nonce = request.nonce;
    return with(now, member);
}

}  // namespace

// A machine that lost its power seems to be there for some seconds: whoever asks waits.
port::Task<Result<void>> Node::expect_gone(NodeId node) {
    const Contact contact = contact_with(co_await status(), node);
    if (!contact.connected && !contact.through) co_return Result<void>{};
    for (const auto& member : members_)
        shards_[0]->submit(member->shard().id(), [m = member.get(), node] { m->probe(node); });
    co_return fail(Errc::Conflict, "the place of node " + to_string(node) +
                                       " is not free: that node is up, and node " +
                                       to_string(identity_.node) + " is connected to it");
}

port::Task<Result<Bytes>> Node::on_seen(Bytes payload) {
    wire::Reader in(payload);
    const NodeId node(in.u64());
    if (!in.ok() || !in.at_end())
        co_return fail(Errc::Corrupt, "the request for the last start of a node is invalid");
    if (auto gone = co_await expect_gone(node); !gone) co_return std::unexpected(gone.error());
    const auto it = identity_.seen.find(node);
    wire::Writer out(8);
    out.u64(it == identity_.seen.end() ? 0 : it->second.value);
    co_return out.take();
}

// The highest start of it that any node saw; a majority has to say, and nobody that it is there.
port::Task<Result<Incarnation>> Node::last_start_of(NodeId node) {
    const auto members = keyspaces().nodes;
    Incarnation last;
    size_t answers = 1;
    for (const auto& member : members) {
        if (member.node == node || member.node == identity_.node) continue;
        wire::Writer question(8);
        question.u64(node.value);
        const auto said = co_await access_.call(member, kSeen, question.take(), kAnswerTime);
        if (!said && said.error().code == Errc::Conflict)
            co_return fail(Errc::Unavailable, said.error().context);
        if (!said || said->size() != 8) continue;
        wire::Reader in(*said);
        last = std::max(last, Incarnation(in.u64()));
        ++answers;
    }
    if (answers < members.size() / 2 + 1)
        co_return fail(Errc::Unavailable, "a majority of the nodes must be up to replace one");
    co_return last;
}

// Each life for one directory: of two that give the same one only the first has its note here.
port::Task<Result<void>> Node::note_place(NodeId node, Offer offer) {
    if (access_.closing()) co_return fail(Errc::Unavailable, "this node is stopping");
    const bool again = offers_[node] == offer && identity_.seen[node] == offer.before;
    if (!again && offer.before <= identity_.seen[node])
        co_return fail(Errc::Conflict, "the place of node " + to_string(node) +
                                           " was given to another directory at the same time");
    offers_[node] = offer;
    on_peer_start(node, offer.before);
    port::OneShot<Result<void>> noted(*shards_[0]);
    identity_changed([&noted](Result<void> stored) { noted.set(std::move(stored)); });
    co_return co_await noted;
}

port::Task<Result<Bytes>> Node::on_place(Bytes payload) {
    wire::Reader in(payload);
    const NodeId node(in.u64());
    const Offer offer{Incarnation(in.u64()), in.u64()};
    const bool known = keyspaces().find(node);
    if (!in.ok() || !in.at_end() || !known || node == identity_.node ||
        offer.before != before_life(life_of(offer.before)))
        co_return fail(Errc::Corrupt, "the note about the place of a node is invalid");
    if (auto gone = co_await expect_gone(node); !gone) co_return std::unexpected(gone.error());
    if (auto noted = co_await note_place(node, offer); !noted)
        co_return std::unexpected(noted.error());
    co_return Bytes();
}

// Two majorities meet: so no life is given twice, whoever is down by then. And each node that has
// the note refuses the lost directory for good.
port::Task<Result<void>> Node::note_at_majority(NodeId node, Offer offer) {
    if (auto noted = co_await note_place(node, offer); !noted) co_return noted;
    const auto members = keyspaces().nodes;
    size_t noted = 1;
    for (const auto& member : members) {
        if (member.node == node || member.node == identity_.node) continue;
        wire::Writer note(24);
        note.u64(node.value).u64(offer.before.value).u64(offer.nonce);
        const auto said = co_await access_.call(member, kPlace, note.take(), kAnswerTime);
        if (said) ++noted;
    }
    if (noted < members.size() / 2 + 1)
        co_return fail(Errc::Unavailable,
                       "too few nodes have stored which directory gets the place of node " +
                           to_string(node) + ", so no directory gets it yet");
    co_return Result<void>{};
}

port::Task<Result<Joined>> Node::give_place(JoinRequest request) {
    const NodeId node = request.replace;
    const std::string name = "node " + to_string(node);
    const auto place = member_named(keyspaces(), node);
    if (!place) co_return fail(Errc::Conflict, place.error().context);
    if (node == identity_.node)
        co_return fail(Errc::Conflict,
                       "the place of " + name + " is not free: that node itself answers");
    if (auto gone = co_await expect_gone(node); !gone)
        co_return fail(Errc::Unavailable, gone.error().context);
    if (address_of(place->peer) != request.peer_address)
        co_return fail(Errc::Conflict,
                       "the address of " + name + " in its cluster is " + place->peer.describe() +
                           ", not " + request.peer_address.describe() + ". Start it at " +
                           place->peer.describe() +
                           " (--host, --peer-port), or without --replace as a new node.");
    const auto said = co_await last_start_of(node);
    if (!said) co_return std::unexpected(said.error());
    // Then no group counts on what the lost directory promised, and its old votes decide nothing.
    if (auto free = co_await roster_->vacate(node); !free) co_return std::unexpected(free.error());
    const Incarnation last = std::max({*said, identity_.seen[node], before_life(place->life)});
    // A directory that asks again, because too few took note, gets what it was offered before.
    const bool again = offers_[node] == Offer{last, request.nonce};
    if (!again && life_of(last) == kLivesMax)
        co_return fail(Errc::Conflict, "the place of " + name +
                                           " has been taken too often, and cannot be taken again");
    const Incarnation before = again ? last : before_life(life_of(last) + 1);
    if (auto noted = co_await note_at_majority(node, {before, request.nonce}); !noted)
        co_return fail(Errc::Unavailable, noted.error().context);
    const auto stored = co_await access_.change_catalogue(
        [&](const catalogue::Catalogue& now) { return with_life(now, request, life_of(before)); });
    if (!stored) co_return fail(Errc::Unavailable, stored.error().context);
    log_.warn("an empty directory takes the place of " + name + ", life " +
              std::to_string(life_of(before)));
    co_return Joined{node, before, identity_.founding,
                     check_changeable(*stored) ? encode(*stored) : Bytes()};
}

}  // namespace asterias::node
