#include "tool/rdb/import_value.h"

#include <charconv>

#include "client/console/text.h"
#include "core/store/slot.h"
#include "wire/errors/kinds.h"

namespace asterias::app {
namespace {

using rdb::Type;

// A part has at most about 1,000 elements, because other clients' commands wait behind it.
constexpr size_t kPartBytes = 256 * 1024, kElementBytes = 256;
constexpr const char* kTemporarySeconds = "86400";

std::string score_text(double score) {
    char text[32];
    return {text, std::to_chars(text, std::end(text), score).ptr};
}

const char* adding(Type type) {
    if (type == Type::List) return "RPUSH";
    if (type == Type::Hash) return "HSET";
    return type == Type::Set ? "SADD" : "ZADD";
}

std::unexpected<Error> disturbed(const rdb::Key& key) {
    return fail(Errc::Io, "the temporary key for " + shown(key.name) +
                              " was evicted, or changed by another client. If its keyspace has "
                              "a limit (--bytes-max), the value may be larger than that");
}

}  // namespace

size_t ImportedValue::part_bytes_max() const {
    return std::min(kPartBytes, link_.cluster().value_bytes_max);
}

// Returns a name in the same keyspace and slot as the key, so that the final RENAME copies nothing.
std::string ImportedValue::temporary_name() const {
    constexpr size_t kKeyspaceNameMost = 64, kTriesMost = 1 << 20;
    const size_t colon = key_.name.find(':');
    const std::string stem = key_.name.substr(0, colon <= kKeyspaceNameMost ? colon + 1 : 0) +
                             "asterias-import-" + std::to_string(tag_) + "-";
    const uint32_t slot = kv::slot_of(key_.name);
    std::string name = stem;
    for (size_t i = 0; i < kTriesMost && kv::slot_of(name) != slot; ++i)
        name.replace(stem.size(), name.size(), std::to_string(i));
    return name;
}

Result<> ImportedValue::add(const rdb::Element& element) {
    if (key_.type == Type::String) {
        text_ = element.value;
        return {};
    }
    if (key_.type == Type::Json) {
        part_.add(element);
        return {};
    }
    const size_t bytes =
        element.name.size() + element.value.size() + consumer_.name.size() + kElementBytes;
    if (part_.count() > 0 && part_bytes_ + bytes > part_bytes_max()) TRY(send_part());
    if (key_.type == Type::Stream) follow_stream(element);
    part_.add(element);
    part_bytes_ += bytes;
    return {};
}

void ImportedValue::follow_stream(const rdb::Element& element) {
    using Kind = rdb::StreamPart::Kind;
    const Kind kind = element.stream.kind;
    if (part_.count() == 0 && kind >= Kind::Consumer) {
        part_.add({.name = group_.name, .stream = group_.part});
        if (kind == Kind::Pending) part_.add({.name = consumer_.name, .stream = consumer_.part});
    }
    entries_ += kind == Kind::Entry;
    if (kind == Kind::Group) group_ = {std::string(element.name), element.stream};
    if (kind == Kind::Consumer) consumer_ = {std::string(element.name), element.stream};
}

Link::Command ImportedValue::command(bool replace) {
    const std::string deadline = std::to_string(key_.deadline_ms);
    if (key_.type != Type::String) {
        Link::Command restore = {"RESTORE", key_.name, deadline, part_.payload().str(), "ABSTTL"};
        if (replace) restore.emplace_back("REPLACE");
        return restore;
    }
    // Use SET, because the RESTORE payload of the longest string would not fit in an argument.
    Link::Command set = {"SET", key_.name};
    set.push_back(std::move(text_));
    if (key_.deadline_ms) set.insert(set.end(), {"PXAT", deadline});
    if (!replace) set.emplace_back("NX");
    return set;
}

Result<Link::Command> ImportedValue::adding_part(const std::string& name,
                                                 std::vector<Link::Command>& deadlines) const {
    const Type type = key_.type;
    const Bytes payload = part_.payload();
    if (type == Type::Stream) return Link::Command{"ASTERIAS.XMERGE", name, payload.str()};
    Link::Command add = {adding(type), name};
    const auto dump = TRY(rdb::Dump::open(payload.view()));
    TRY(dump.read(SIZE_MAX, [&](const rdb::Element& element) {
        if (type == Type::SortedSet) add.push_back(score_text(element.score));
        if (type != Type::List) add.emplace_back(element.name);
        if (type == Type::List || type == Type::Hash) add.emplace_back(element.value);
        if (element.deadline_ms)
            deadlines.push_back({"HPEXPIREAT", name, std::to_string(element.deadline_ms), "FIELDS",
                                 "1", std::string(element.name)});
        return true;
    }));
    return add;
}

Result<> ImportedValue::send_part() {
    const std::string name = temporary_name();
    const Type type = key_.type;
    std::vector<Link::Command> deadlines;
    Link::Command add = TRY(adding_part(name, deadlines));
    if (sent_ == 0) TRY(link_.demand_once({"DEL", name}));
    const auto added = TRY(link_.demand_once(std::move(add)));
    if (sent_ == 0) TRY(link_.demand_once({"EXPIRE", name, kTemporarySeconds}));
    sent_ += part_.count();
    const auto length = static_cast<uint64_t>(added.integer);
    if ((type == Type::List && length != sent_) || (type == Type::Stream && length != entries_))
        return disturbed(key_);
    const auto replies = TRY(link_.ask_all(std::move(deadlines)));
    for (const auto& reply : replies)
        if (reply.is_error()) return refusal(reply);
    part_ = rdb::DumpBuilder(type);
    part_bytes_ = 0;
    return {};
}

Result<bool> ImportedValue::publish(bool replace) {
    TRY(send_part());
    const std::string name = temporary_name();
    // If the temporary key was deleted and a later part recreated it, the key has no deadline, and
    // either command returns 0.
    Link::Command deadline = {"PERSIST", name};
    if (key_.deadline_ms) deadline = {"PEXPIREAT", name, std::to_string(key_.deadline_ms), "XX"};
    if (TRY(link_.demand_once(std::move(deadline))).integer != 1) return disturbed(key_);
    const auto renamed = link_.demand_once({replace ? "RENAME" : "RENAMENX", name, key_.name});
    if (!renamed) {
        const bool expired = key_.deadline_ms && errors::is(renamed.error().context, errors::NoKey);
        return expired ? Result<bool>(true) : std::unexpected(renamed.error());
    }
    if (replace || renamed->integer == 1) return true;
    TRY(abandon());
    return false;
}

Result<> ImportedValue::abandon() {
    if (sent_ > 0) TRY(link_.demand_once({"DEL", temporary_name()}));
    return {};
}

}  // namespace asterias::app
