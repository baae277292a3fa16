#include "core/transaction/ledger.h"

#include "core/store/items.h"
#include "wire/members.h"

namespace asterias::txn {
namespace {

constexpr uint8_t kFormat = 1;
constexpr uint8_t kDecision = 'd', kFence = 'f', kIntent = 'i';
constexpr size_t kKindAt = 9;  // in a key: behind the space and the group

Bytes key_of(GroupId group, uint8_t kind, const Id& id) {
    wire::Writer out(32);
    out.raw(kv::group_prefix(kv::Space::Prepared, group).view()).u8(kind);
    write_id(out, id);
    return out.take();
}

Intent read_intent(wire::Reader& in) {
    Intent intent{GroupId(in.varint()), in.u8() != 0};
    members::read_member(in, intent.keys);
    intent.effects = in.bytes();
    return intent;
}

// The effects begin with the number of their writes.
size_t written_bytes(const Intent& intent) {
    return intent.effects.view().starts_with('\0') ? 0 : intent.effects.size();
}

}  // namespace

Bytes encode_effects(const kv::Evaluation& evaluation) {
    wire::Writer out(256);
    kv::write_writes(out, evaluation.writes);
    out.varint(evaluation.notices.size());
    for (const kv::Notice& notice : evaluation.notices)
        out.bytes(notice.key).bytes(notice.name).u8(static_cast<uint8_t>(notice.family));
    out.varint(evaluation.published.size());
    for (const kv::Published& message : evaluation.published)
        out.u8(message.to_shard_channel).bytes(message.channel).bytes(message.payload);
    return out.varint(evaluation.expired).take();
}

Result<kv::Evaluation> decode_effects(const Bytes& bytes) {
    wire::Reader in(bytes);
    kv::Evaluation evaluation{kv::Reply::ok(), kv::read_writes(in)};
    for (uint64_t n = in.varint(); n > 0 && in.ok(); --n) {
        evaluation.notices.push_back({in.bytes(), in.bytes().view(), static_cast<char>(in.u8())});
        if (evaluation.notices.back().key.size() < kv::kDataPrefixBytes) in.set_failed();
    }
    for (uint64_t n = in.varint(); n > 0 && in.ok(); --n)
        evaluation.published.push_back({in.u8() != 0, in.bytes(), in.bytes()});
    evaluation.expired = in.varint();
    if (!in.ok() || !in.at_end()) return fail(Errc::Corrupt, "effects of a transaction");
    return evaluation;
}

Bytes encode(const std::vector<Unfinished>& all) {
    wire::Writer out;
    for (const Unfinished& one : all) {
        write_id(out, one.id);
        members::write_member(out, one.participants);
        out.varint(one.anchor.value).varint(one.keys).bytes(one.first_key).varint(one.age_ms);
    }
    return out.take();
}

Result<std::vector<Unfinished>> decode_unfinished(const Bytes& bytes) {
    wire::Reader in(bytes);
    std::vector<Unfinished> all;
    while (in.ok() && !in.at_end()) {
        const Id id = read_id(in);
        std::vector<GroupId> participants;
        members::read_member(in, participants);
        all.push_back({id, GroupId(in.varint()), std::move(participants), in.varint(), in.bytes(),
                       in.varint()});
    }
    if (!in.ok()) return fail(Errc::Corrupt, "list of transactions");
    return all;
}

Result<void> Ledger::note(const kv::Write& write) {
    wire::Reader key(write.key.suffix(std::min(kKindAt, write.key.size())));
    const uint8_t kind = key.u8();
    const Id id = read_id(key);
    const bool stays = !write.record.empty();
    wire::Reader in(write.record);
    if (stays && in.u8() != kFormat)
        return fail(Errc::Unsupported, "format of the record of a transaction");
    if (kind == kIntent) {
        if (const auto old = intents_.find(id); old != intents_.end()) remove(old);
        if (stays) add(id, read_intent(in));
    } else if (kind == kDecision) {
        decisions_.erase(id);
        if (stays) members::read_member(in, decisions_[id]);
    } else if (kind == kFence) {
        fences_[{id.node, id.shard}] = read_id(in);
    } else {
        key.set_failed();
    }
    if (key.ok() && key.at_end() && in.ok() && in.at_end()) return {};
    return fail(Errc::Corrupt, "record of a transaction");
}

void Ledger::add(const Id& id, Intent intent) {
    intent.serial = ++last_serial_;
    serials_.insert(intent.serial);
    locking_all_ += intent.locks_all;
    prepared_bytes_ += written_bytes(intent);
    locked_.insert(intent.keys.begin(), intent.keys.end());
    intents_.emplace(id, std::move(intent));
}

void Ledger::remove(std::map<Id, Intent>::iterator intent) {
    serials_.erase(intent->second.serial);
    locking_all_ -= intent->second.locks_all;
    prepared_bytes_ -= written_bytes(intent->second);
    for (const Bytes& key : intent->second.keys)
        locked_.erase(key);
    intents_.erase(intent);
}

const Intent* Ledger::intent(const Id& id) const {
    const auto found = intents_.find(id);
    return found == intents_.end() ? nullptr : &found->second;
}

bool Ledger::is_fenced(const Id& id) const {
    const auto found = fences_.find({id.node, id.shard});
    return found != fences_.end() && id <= found->second;
}

std::vector<Unfinished> Ledger::unfinished() const {
    std::vector<Unfinished> all;
    all.reserve(intents_.size() + decisions_.size());
    for (const auto& [id, intent] : intents_)
        all.push_back({.id = id,
                       .anchor = intent.anchor,
                       .keys = intent.locks_all ? 0 : intent.keys.size(),
                       .first_key = intent.keys.empty() ? Bytes() : intent.keys.front()});
    for (const auto& [id, participants] : decisions_)
        all.push_back({.id = id, .participants = participants});
    return all;
}

kv::Write Ledger::put(const Id& id, const Intent& intent) const {
    wire::Writer out(64 + intent.effects.size());
    out.u8(kFormat).varint(intent.anchor.value).u8(intent.locks_all);
    members::write_member(out, intent.keys);
    return {key_of(group_, kIntent, id), out.bytes(intent.effects).take()};
}

kv::Write Ledger::drop_intent(const Id& id) const { return {key_of(group_, kIntent, id), {}}; }

kv::Write Ledger::put_decision(const Id& id, const std::vector<GroupId>& participants) const {
    wire::Writer out;
    members::write_member(out.u8(kFormat), participants);
    return {key_of(group_, kDecision, id), out.take()};
}

kv::Write Ledger::drop_decision(const Id& id) const { return {key_of(group_, kDecision, id), {}}; }

kv::Write Ledger::put_fence(const Id& id) const {
    wire::Writer out;
    write_id(out.u8(kFormat), id);
    return {key_of(group_, kFence, {id.node, id.shard, {}}), out.take()};
}

}  // namespace asterias::txn
