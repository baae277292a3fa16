#include "facet/consumer/offsets.h"

#include <map>

#include "base/big_endian.h"
#include "facet/consumer/epochs/handlers.h"
#include "facet/consumer/group.h"

namespace asterias::consumer {
namespace {

constexpr size_t kHeldBytesMost = 1024 * 1024;
constexpr size_t kGroupsOfStep = 256;

// A client of the consumer protocol has a member ID even if it never joins.
bool is_outside(const Group& group, const Sender& sender) {
    return sender.generation < 0 &&
           (group.record.members == 0 || (sender.member.empty() && sender.instance.empty()));
}

Answer<Done> check_committer(Store& store, Group& group, const Sender& sender) {
    if (has_epochs(group.record.phase)) return epochs::check_epoch(store, sender);
    if (const auto member = group.current_member(sender); !member) return refuse(member.error());
    return Done{};
}

Answer<Done> check_offsets(const Group& group, const std::vector<Offset>& offsets) {
    if (offsets.size() > kOffsetsMax) return refuse(Refusal::CommitTooLarge);
    for (const Offset& offset : offsets) {
        if (!is_name(offset.partition.topic) || offset.partition.index < 0)
            return refuse(Refusal::InvalidRequest);
        if (offset.metadata.size() > kOffsetMetadataBytesMax)
            return refuse(Refusal::MetadataTooLarge);
    }
    if (!group.has_room()) return refuse(Refusal::TooManyGroups);
    return Done{};
}

// The record of an offset that is about to be written, so the group counts a new one.
OffsetRecord record_to_write(Store& store, Group& group, std::string_view key) {
    auto stored = store.get_as<OffsetRecord>(key);
    group.record.offsets += !stored;
    return std::move(stored).value_or(OffsetRecord());
}

// A record that says nothing is removed.
void write_record(Store& store, Group& group, std::string_view key, OffsetRecord record) {
    if (record.committed && record.committed->offset == -1) record.committed.reset();
    if (record.committed || record.pending > 0) return store.put_as(key, record);
    store.remove(key);
    --group.record.offsets;
}

Position position_of(const Store& store, const Offset& offset) {
    return {offset.partition.topic_id, offset.offset, offset.metadata, store.now_ms()};
}

bool is_as_expected(const OffsetRecord& record, const Offset& offset) {
    const bool has_one =
        record.committed && record.committed->topic_id == offset.partition.topic_id;
    return !offset.expected || *offset.expected == (has_one ? record.committed->offset : -1);
}

Offset offset_of(Partition partition, const OffsetRecord& record) {
    const Position position = record.committed.value_or(Position{partition.topic_id});
    partition.topic_id = position.topic_id;
    return {std::move(partition), position.offset, position.metadata, position.committed_ms,
            record.pending > 0};
}

Partition partition_in(std::string_view key) {
    key.remove_prefix(1);
    take_name(key);
    Partition partition{take_name(key)};
    partition.index = static_cast<int32_t>(from_big_endian(key));
    return partition;
}

}  // namespace

Answer<Done> commit_offsets(Store& store, const Commit& request) {
    Group group(store, request.sender.group);
    if (is_outside(group, request.sender)) {
        if (group.record.members > 0) return refuse(Refusal::HasMembers);
    } else if (const auto member = check_committer(store, group, request.sender); !member) {
        return refuse(member.error());
    } else if (group.record.phase == Phase::Assigning) {
        return refuse(Refusal::Rebalancing);
    }
    if (const auto fits = check_offsets(group, request.offsets); !fits) return fits;
    const uint64_t offsets_before = group.record.offsets;
    for (const Offset& offset : request.offsets) {
        const std::string key = key_of(Table::Offset, request.sender.group, offset.partition);
        OffsetRecord record = record_to_write(store, group, key);
        if (!is_as_expected(record, offset)) return refuse(Refusal::OffsetChanged);
        record.committed = position_of(store, offset);
        write_record(store, group, key, std::move(record));
    }
    if (group.record.offsets != offsets_before) group.save();
    return Done{true};
}

Answer<Offsets> read_offsets(Store& store, const ReadOffsets& request) {
    if (request.partitions.size() > kPageItems) return refuse(Refusal::InvalidRequest);
    // A classic member has no answer to a wrong generation here, so it may read with any.
    if (request.member_epoch >= 0 && has_epochs(Group(store, request.group).record.phase)) {
        const auto member =
            epochs::check_epoch(store, {request.group, request.member, {}, request.member_epoch});
        if (!member && member.error() != Refusal::IllegalGeneration) return refuse(member.error());
    }
    Offsets result;
    for (const Partition& partition : request.partitions) {
        const auto found =
            store.get_as<OffsetRecord>(key_of(Table::Offset, request.group, partition));
        result.offsets.push_back(offset_of(partition, found.value_or(OffsetRecord())));
    }
    if (!request.partitions.empty()) return result;
    const std::string prefix = request.topic.empty()
                                   ? key_of(Table::Offset, request.group)
                                   : key_of(Table::Offset, request.group, request.topic);
    for (const auto& [key, value] :
         store.with_prefix(prefix, kPageItems + 1, request.from.view())) {
        if (result.offsets.size() == kPageItems)
            result.next = key;
        else
            result.offsets.push_back(
                offset_of(partition_in(key.view()), members::decode<OffsetRecord>(value).value()));
    }
    return result;
}

Answer<Done> delete_group(Store& store, const Delete& request) {
    Group group(store, request.group);
    if (!group.exists()) return refuse(Refusal::NoGroup);
    if (group.record.members > 0 || group.record.pending > 0) return refuse(Refusal::HasMembers);
    store.remove_all(key_of(Table::Offset, request.group), std::exchange(group.record.offsets, 0));
    group.save();
    return Done{true};
}

void delete_offsets_of_topic(Store& store, const std::string& topic, const std::string& topic_id) {
    const std::string own = key_of(Table::DeletedTopic, topic, topic_id);
    const Bytes from = store.get(own).value_or(Bytes());
    size_t groups = 0, offsets = 0;
    for (const kv::Pair& pair :
         store.with_prefix(key_of(Table::Group), kGroupsOfStep + 1, from.view())) {
        if (++groups > kGroupsOfStep || offsets >= kOffsetsMax) {
            store.put(own, pair.key);
            return kv::begin_lease(store.run(), own, 1);
        }
        std::string_view rest = pair.key.view().substr(1);
        const std::string name = take_name(rest);
        // A topic has no more partitions than one commit has offsets.
        const auto found = store.with_prefix(key_of(Table::Offset, name, topic), kOffsetsMax);
        if (found.empty()) continue;
        offsets += found.size();
        Group group(store, name);
        for (const auto& [key, value] : found) {
            OffsetRecord record = members::decode<OffsetRecord>(value).value();
            if (!record.committed || std::to_string(record.committed->topic_id) != topic_id)
                continue;
            record.committed.reset();
            write_record(store, group, key.view(), std::move(record));
        }
        group.save();
    }
    if (from.empty()) return;
    store.remove(own);
    kv::end_lease(store.run(), own);
}

// Early clients do not say which member has read the records, so only the epoch fences them.
Answer<Done> hold_offsets(Store& store, const Commit& request, std::vector<PendingOffset>& held) {
    Group group(store, request.sender.group);
    // Producers do not know the code for a stale epoch.
    if (request.sender.generation >= 0 ||
        (!request.sender.member.empty() && group.record.members > 0))
        if (const auto member = check_committer(store, group, request.sender); !member)
            return refuse(member.error() == Refusal::StaleEpoch ? Refusal::IllegalGeneration
                                                                : member.error());
    if (const auto fits = check_offsets(group, request.offsets); !fits) return fits;
    std::map<Bytes, Position> all;
    for (PendingOffset& one : std::exchange(held, {}))
        all.emplace(std::move(one.key), std::move(one.position));
    for (const Offset& offset : request.offsets) {
        const std::string key = key_of(Table::Offset, request.sender.group, offset.partition);
        if (!all.insert_or_assign(Bytes::copy(key), position_of(store, offset)).second) continue;
        OffsetRecord record = record_to_write(store, group, key);
        ++record.pending;
        ++group.record.pending;
        store.put_as(key, record);
    }
    size_t bytes = 0;
    for (auto& [key, position] : all) {
        bytes += position.metadata.size();
        held.push_back({key, std::move(position)});
    }
    if (held.size() > kTransactionPartitionsMax || bytes > kHeldBytesMost)
        return refuse(Refusal::TransactionTooLarge);
    group.save();
    return Done{true};
}

void release_offsets(Store& store, const std::vector<PendingOffset>& held, bool commits) {
    std::map<std::string, Group> groups;
    for (const PendingOffset& one : held) {
        std::string_view rest = one.key.view().substr(1);
        const std::string name = take_name(rest);
        Group& group = groups.try_emplace(name, store, name).first->second;
        OffsetRecord record = store.get_as<OffsetRecord>(one.key.view()).value();
        --record.pending;
        --group.record.pending;
        if (commits) record.committed = one.position;
        write_record(store, group, one.key.view(), std::move(record));
    }
    for (auto& [name, group] : groups)
        group.save();
}

}  // namespace asterias::consumer
