// DUMP of any value, and RESTORE of a collection.
//
// A door checks the options and the payload of RESTORE, and turns that of a string into a SET. For
// a collection it sends the payload without compression, and the deadline as text. The flags kNx,
// kExpire and kRelative, and the reply, are as for Op::Set.
#include "wire/rdb/dump.h"

#include "base/check.h"
#include "facet/hash/hash.h"
#include "facet/list/list.h"
#include "facet/set/set.h"
#include "facet/string/text.h"
#include "facet/zset/sorted_set.h"

namespace asterias::kv {
namespace {

constexpr uint64_t kDumpElementsMax = 1024 * 1024;
constexpr std::string_view kTooManyToDump =
    "ERR the collection has more than 1048576 elements (dump-elements-max); use asterias export";
constexpr std::string_view kTooLongToDump =
    "ERR the collection exceeds 33554432 bytes (reply-bytes-max); use asterias export";
constexpr std::string_view kBadData = "ERR Bad data format";

constexpr std::pair<Type, rdb::Type> kTypes[] = {{Type::String, rdb::Type::String},
                                                 {Type::Hash, rdb::Type::Hash},
                                                 {Type::List, rdb::Type::List},
                                                 {Type::Set, rdb::Type::Set},
                                                 {Type::SortedSet, rdb::Type::SortedSet}};
static_assert(std::size(kTypes) == static_cast<size_t>(kLastType), "every type can be dumped");

// A call is given only the beginning of a long record. Its row has kUnnamedKeys to read the rest.
Bytes whole_text(Run& run, const Record& record) {
    if (record.behind == 0) return read_text(run, 0, record);
    const auto stored = run.elements.get(run.keys[0]);
    CHECK(stored.has_value(), "the view is of the same moment as the record");
    return stored->suffix(stored->size() - record.value_bytes());
}

void visit_value(Run& run, const Record& record, const rdb::Visitor& visit) {
    switch (record.type) {
        case Type::String:
            visit({.value = whole_text(run, record).view()});
            return;
        case Type::Hash:
            return Hash(run).visit([&](const Field& field) {
                return visit({field.name.view(), field.value.view(), 0, field.deadline_ms});
            });
        case Type::List: {
            List list(run, 0);
            return list.visit(0, list.size(),
                              [&](const Bytes& value) { return visit({.value = value.view()}); });
        }
        case Type::Set:
            return Set(run, 0).members().visit(
                [&](const Member& member) { return visit({member.name.view()}); });
        case Type::SortedSet:
            return SortedSet(run, 0).members().visit([&](const Member& member) {
                return visit({.name = member.name.view(), .score = score_of(member.value)});
            });
    }
}

// The following fill an empty collection. They fail if a member or a field occurs twice.

Result<> fill_hash(Run& run, const rdb::Dump& dump) {
    Hash hash(run);
    TRY(dump.read(kValueBytesMax, [&](const rdb::Element& field) {
        if (field.deadline_ms && field.deadline_ms <= run.context.now_ms) return true;
        return hash.put({Bytes::copy(field.name), Bytes::copy(field.value),
                         std::min(field.deadline_ms, kFieldDeadlineMax)});
    }));
    hash.store();
    return {};
}

Result<> fill_list(Run& run, const rdb::Dump& dump) {
    List list(run, 0);
    TRY(dump.read(kValueBytesMax, [&](const rdb::Element& element) {
        const Bytes value = Bytes::copy(element.value);
        list.push(Side::Right, {&value, 1});
        return true;
    }));
    list.store();
    return {};
}

Result<> fill_set(Run& run, const rdb::Dump& dump) {
    Set set(run, 0);
    TRY(dump.read(kKeyBytesMax, [&](const rdb::Element& member) {
        return set.members().put(Bytes::copy(member.name), kPresent);
    }));
    set.members().store();
    return {};
}

Result<> fill_sorted_set(Run& run, const rdb::Dump& dump) {
    SortedSet set(run, 0);
    TRY(dump.read(kKeyBytesMax, [&](const rdb::Element& member) {
        const Bytes name = Bytes::copy(member.name);
        if (set.score(name)) return false;
        set.put(name, std::nullopt, member.score);
        return true;
    }));
    set.store();
    return {};
}

Result<> fill(Run& run, const rdb::Dump& dump) {
    if (dump.type == rdb::Type::Hash) return fill_hash(run, dump);
    if (dump.type == rdb::Type::List) return fill_list(run, dump);
    return dump.type == rdb::Type::Set ? fill_set(run, dump) : fill_sorted_set(run, dump);
}

}  // namespace

Reply dump(Run& run) {
    const Record* record = run.live(0);
    if (!record) return Reply::nil();
    if (record->type != Type::String && !spread_id(*record).empty() &&
        spread_size(*record) > kDumpElementsMax)
        return Reply::error(kTooManyToDump);
    rdb::DumpBuilder out(
        std::ranges::find(kTypes, record->type, &std::pair<Type, rdb::Type>::first)->second);
    visit_value(run, *record, [&out](const rdb::Element& element) {
        out.add(element);
        return out.bytes() <= kReplyBytesMax;
    });
    return out.bytes() <= kReplyBytesMax ? Reply::bulk(out.payload())
                                         : Reply::error(kTooLongToDump);
}

Reply restore(Run& run) {
    const auto dump = rdb::Dump::open(run.c.values[0].view());
    if (!dump || dump->type == rdb::Type::String || dump->type > rdb::Type::Hash)
        return Reply::error(kBadData);
    Record empty;
    empty.type = std::ranges::find(kTypes, dump->type, &std::pair<Type, rdb::Type>::second)->first;
    const int64_t from_ms = run.c.flags & flag::kRelative ? run.context.now_ms : 0;
    if (run.c.flags & flag::kExpire &&
        (!parse_integer(run.c.values[1].view(), empty.expiry_ms) ||
         __builtin_add_overflow(empty.expiry_ms, from_ms, &empty.expiry_ms)))
        return Reply::error(kNotInteger);
    const bool exists = run.live(0) != nullptr;
    if (exists && run.c.flags & flag::kNx) return Reply::nil();
    // The type sees an empty collection with the new deadline, whatever the key holds.
    const std::vector<const Record*> records = {&empty};
    Run filling(run.c, run.keyspace(), run.keys, records, run.context, run.allowance, run.elements);
    constexpr uint64_t kByteWork = 64;  // a few bytes can be an element
    run.elements.expect(run.c.values[0].size() * kByteWork);
    if (!run.is_past(empty) && !fill(filling, *dump)) return Reply::error(kBadData);
    if (exists && filling.writes.empty()) run.remove(0);
    std::ranges::move(filling.writes, std::back_inserter(run.writes));
    return Reply::ok();
}

}  // namespace asterias::kv
