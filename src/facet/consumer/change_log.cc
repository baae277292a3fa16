#include "facet/consumer/change_log.h"

#include "facet/consumer/group.h"
#include "facet/consumer/offsets.h"

namespace asterias::consumer {
namespace {

std::string change_key(int64_t number) { return kv::key_of(Table::Change, number); }
std::string number_key(std::string_view key) { return kv::key_of(Table::ChangeNumber, key); }
int64_t number_in(const Bytes& bytes) {
    return static_cast<int64_t>(from_big_endian(bytes.view()));
}

// No store makes 1,000 changes in each millisecond, so the jump passes all numbers that were lost.
int64_t next_number(const Head& head) { return std::max(head.log.end, head.resumed_ms * 1000); }

std::vector<kv::Pair> changes_from(Store& store, int64_t number, size_t count) {
    return store.with_prefix(key_of(Table::Change), count, change_key(number));
}

// Returns the number before which all changes from `low` on are earlier than `since_ms`.
int64_t search_by_time(Store& store, int64_t low, int64_t since_ms) {
    for (int64_t high = store.head.log.end; low < high;) {
        const int64_t middle = low + (high - low) / 2;
        const auto found = changes_from(store, middle, 1);
        if (found.empty() || members::decode<ChangeRecord>(found[0].value)->at_ms >= since_ms)
            high = middle;
        else
            low = number_in(found[0].key) + 1;
    }
    return low;
}

// Only a classic group that had members has metadata. An offset that is only pending has no value.
bool has_logged_value(Table table, const Bytes& stored) {
    if (table != Table::Group) return members::decode<OffsetRecord>(stored)->committed.has_value();
    const GroupRecord group = members::decode<GroupRecord>(stored).value();
    return !group.protocol_type.empty() && !has_epochs(group.phase);
}

Change change_of(Store& store, const kv::Pair& pair) {
    const ChangeRecord record = members::decode<ChangeRecord>(pair.value).value();
    const std::string_view key = record.key.view();
    Change change{number_in(pair.key), record.at_ms, record.is_deletion, {{first_name_in(key)}}};
    if (static_cast<Table>(key[0]) == Table::Offset) {
        const OffsetRecord offset = store.get_as<OffsetRecord>(key).value_or(OffsetRecord());
        change.offset = offset_of(partition_in(key), offset);
        change.leader_epoch = offset.leader_epoch;
    } else if (!record.is_deletion) {
        change.group = Group(store, first_name_in(key)).snapshot();
    }
    return change;
}

}  // namespace

void note_change(Store& store, std::string_view key, bool is_deletion) {
    if (store.head.log.state == ChangeLog::State::Off) return;
    if (const auto previous = store.get(number_key(key)))
        store.remove(change_key(number_in(*previous)));
    const int64_t number = next_number(store.head);
    store.head.log.end = number + 1;
    store.put_as(change_key(number), ChangeRecord{Bytes::copy(key), store.now_ms(), is_deletion});
    store.put(number_key(key), Bytes::copy(big_endian(number)));
    store.sweep_at(store.now_ms() + kLogKeptMs);
}

Answer<Progress> start_log(Store& store, const StartLog&) {
    ChangeLog& log = store.head.log;
    if (log.state == ChangeLog::State::Complete) return Progress{};
    if (log.state == ChangeLog::State::Off) {
        const int64_t first = next_number(store.head);
        log = {ChangeLog::State::Filling, first, first, first};
    }
    const std::string own = key_of(Table::Log);
    kv::begin_lease(store.run(), own, kLogKeptMs);
    const Bytes from = store.get(own).value_or(Bytes());
    size_t read = 0;
    for (const Table table : {Table::Group, Table::Offset})
        for (const auto& [key, value] :
             store.with_prefix(key_of(table), kPageItems + 1, from.view())) {
            if (++read > kPageItems || store.is_step_full()) {
                store.put(own, key);
                return Progress{.is_changed = true, .has_more = true};
            }
            if (!has_logged_value(table, value) || store.get(number_key(key.view()))) continue;
            note_change(store, key.view(), false);
            store.count_work(key.view());
        }
    store.remove(own);
    log.state = ChangeLog::State::Complete;
    return Progress{.is_changed = true};
}

Answer<Changes> read_log(Store& store, const ReadLog& request) {
    const ChangeLog& log = store.head.log;
    if (log.state != ChangeLog::State::Complete) return Changes{};
    Changes result{true, log.start, log.end, next_number(store.head)};
    int64_t from = std::max(request.from, log.start);
    if (request.since_ms > 0) from = search_by_time(store, from, request.since_ms);
    if (request.bytes_max == 0 || from >= log.end) return result;
    size_t bytes = 0;
    for (const kv::Pair& pair : changes_from(store, from, kPageItems)) {
        bytes += members::encode(result.changes.emplace_back(change_of(store, pair))).size();
        if (bytes >= std::min<uint64_t>(request.bytes_max, kPageBytes)) break;
    }
    return result;
}

void clean_log(Store& store) {
    ChangeLog& log = store.head.log;
    if (log.state == ChangeLog::State::Off) return;
    const auto found = changes_from(store, log.cleaned, kPageItems);
    for (const auto& [key, value] : found) {
        const ChangeRecord record = members::decode<ChangeRecord>(value).value();
        log.cleaned = number_in(key);
        if (log.cleaned + 1 == log.end) return;
        const int64_t due_ms = record.at_ms + kLogKeptMs;
        if (due_ms > store.now_ms() || store.is_step_full()) return store.sweep_at(due_ms);
        if (!record.is_deletion) continue;
        store.remove(key.view());
        store.remove(number_key(record.key.view()));
        store.count_work(record.key.view());
    }
    if (found.size() == kPageItems) store.sweep_at(store.now_ms());
}

void drop_log(Store& store) {
    kv::end_lease(store.run(), key_of(Table::Log));
    if (std::exchange(store.head.log.state, ChangeLog::State::Off) == ChangeLog::State::Off) return;
    store.remove(key_of(Table::Log));
    for (const Table table : {Table::Change, Table::ChangeNumber})
        store.remove_range(key_of(table), kv::after_prefix(Bytes::copy(key_of(table))).view());
}

}  // namespace asterias::consumer
