#include "core/catalogue/boundary.h"

#include <algorithm>
#include <functional>

#include "base/mutant.h"
#include "core/catalogue/applications.h"
#include "core/catalogue/catalogue.h"
#include "core/catalogue/changes.h"
#include "core/catalogue/restore.h"
#include "core/store/command.h"
#include "core/store/fence.h"
#include "core/store/items.h"
#include "core/store/request_result.h"
#include "wire/reader.h"
#include "wire/writer.h"

namespace asterias::catalogue {
namespace {

constexpr uint8_t kFormat = 1, kRestoringFormat = 2, kMovingFormat = 3, kRoleFormat = 4;
constexpr size_t kKeyspaceAt = 1;  // of an engine key: behind its space

bool is_data(const Bytes& key) {
    return key.size() >= kv::kDataPrefixBytes && key[0] == static_cast<uint8_t>(kv::Space::Data);
}
bool is_request(const Bytes& key) {
    return key.size() > kKeyspaceAt + 4 && key[0] == static_cast<uint8_t>(kv::Space::Requests);
}

bool is_mark(const Bytes& key) {
    return key.size() > kKeyspaceAt + 4 && key[0] == static_cast<uint8_t>(kv::Space::Fences);
}

bool is_element(const Bytes& key) {
    return key.size() >= kv::kElementPrefixBytes && kv::is_element(key.view());
}

// A request may have results in several sources, and the latest one counts.
bool is_superseded(const kv::Write& item, const kv::RequestResult& result, kv::View& view) {
    const bool is_keyed = result.deadline_ms != 0 && !result.is_numbered();
    const auto stored = is_keyed ? std::nullopt : view.get(item.key);
    if (!stored) return false;
    const auto other = kv::decode_request_result(*stored);
    return other && other->sequence > result.sequence;
}

// A key keeps its deadline. Its version and label are those of the entry that takes it in.
bool take_in(const Order& order, Place place, const kv::Context& context,
             std::vector<kv::Write>& writes) {
    for (const auto& given : order.items) {
        if (!is_data(given.key) && !is_request(given.key) && !is_element(given.key) &&
            !is_mark(given.key))
            return false;
        if (!given.until.empty() && !is_element(given.key)) return false;
        kv::Write item = kv::in_keyspace(given, place.keyspace);
        if (is_request(item.key)) {
            const auto result = kv::decode_request_result(item.record);
            if (!result) return false;
            if (context.view && is_superseded(item, *result, *context.view)) continue;
        } else if (is_mark(item.key)) {
            // Several sources may have a mark for one lock, and the highest one counts.
            if (!kv::is_token(item.record.view())) return false;
            if (context.view && context.view->get(item.key).value_or(Bytes()) >= item.record)
                continue;
        } else if (is_data(item.key) && !item.record.empty()) {
            auto record = kv::decode_record(item.record);
            if (!record) return false;
            // The key keeps its commit time, because eviction goes by that.
            record->version = context.revision;
            item.record = kv::encode(*record);
        }
        writes.push_back(std::move(item));
    }
    return true;
}

bool clear(const Order& order, const Boundary& now, Place place, std::vector<kv::Write>& writes) {
    const Bytes results = kv::request_key(place.keyspace, "");
    for (const auto& item : order.items) {
        const bool hidden = is_data(item.key) && is_of(place.keyspace, order.name, item.key) &&
                            (now.retired_at || std::ranges::binary_search(now.fenced, order.name));
        const bool is_result = item.key.view().starts_with(results.view());
        if (!hidden && !is_result) return false;
        writes.push_back({item.key, {}});
        if (const std::string_view id = kv::collection_of(item.record.view()); !id.empty())
            writes.push_back({kv::garbage_key(place.group, item.key, id), kv::kPresent});
    }
    return true;
}

void delete_prefix(const Bytes& prefix, std::vector<kv::Write>& writes) {
    writes.push_back({prefix, {}, kv::after_prefix(prefix)});
}

void end_tracking(const std::string& name, Boundary& next, Place place,
                  std::vector<kv::Write>& writes) {
    if (std::erase(next.tracked, name) == 0 || !next.tracked.empty()) return;
    next.tracked_since = {};
    delete_prefix(changes_prefix(place.keyspace), writes);
}

kv::Reply number_of(uint64_t number) { return kv::Reply::number(static_cast<int64_t>(number)); }

kv::Reply begin_attempt(Boundary& next) {
    const bool is_complete = next.filled_at || next.filling.complete;
    kv::Reply reply = kv::Reply::list();
    reply.items.push_back(number_of(is_complete ? 0 : ++next.filling.attempt));
    if (is_complete) return reply;
    // Until it is opened: elements arrive without their key, and must not pass for garbage.
    next.closed = true;
    for (const auto& [source, cursor] : next.filling.cursors) {
        reply.items.push_back(number_of(source.value));
        reply.items.push_back(kv::Reply::bulk(cursor));
    }
    return reply;
}

// The orders of a move. An error means that nothing is done.
kv::Reply move(const Order& order, Place place, const kv::Context& context, Boundary& next,
               std::vector<kv::Write>& writes) {
    using enum Order::What;
    const LogIndex entry = next.role.entry_of(context.revision);
    if (order.what == Attempt) return begin_attempt(next);
    if (order.what == Track) {
        // A restore stores elements without their key.
        if (next.restoring.position || (next.restoring && order.name == kAllKeys))
            return kv::Reply::error(kRestoring);
        if (next.tracked.empty()) next.tracked_since = entry;
        if (!std::ranges::binary_search(next.tracked, order.name))
            next.tracked.insert(std::ranges::lower_bound(next.tracked, order.name), order.name);
        if (!next.role.entry_offset) return number_of(next.tracked_since.value);
        return kv::Reply::array(number_of(next.tracked_since.value),
                                number_of(next.role.entry_offset));
    }
    if (order.what == Retire) {
        if (!next.retired_at && !MUTANT(catalogue_retire_ignored)) next.retired_at = entry;
        return number_of(next.retired_at.value);
    }
    if (order.what == Release) {
        if (!next.retired_at) next.retired_at = entry;  // a recovery may have taken it back
        for (const Bytes& prefix : kv::flushed_prefixes(place.keyspace, std::nullopt))
            delete_prefix(prefix, writes);
        delete_prefix(kv::request_key(place.keyspace, ""), writes);
        delete_prefix(kv::marks_prefix(place.keyspace), writes);
        end_tracking(std::string(kAllKeys), next, place, writes);
        return kv::Reply::ok();
    }
    if (!next.filling || next.filling.complete || order.attempt != next.filling.attempt)
        return kv::Reply::error(kLate);
    if (!take_in(order, place, context, writes)) return kv::Reply::error(kNoOrder);
    if (!order.cursor.empty()) next.filling.cursors[order.source] = order.cursor.compact();
    next.filling.complete = order.what == Complete;
    return kv::Reply::ok();
}

void write_move(wire::Writer& out, const Boundary& b) {
    out.varint(b.tracked_since.value).varint(b.retired_at.value).varint(b.filled_at.value);
    out.varint(b.filling.attempt).u8(b.filling.complete).varint(b.filling.cursors.size());
    for (const auto& [source, cursor] : b.filling.cursors)
        out.varint(source.value).bytes(cursor);
}

void read_move(wire::Reader& in, Boundary& b) {
    b.tracked_since = LogIndex(in.varint());
    b.retired_at = LogIndex(in.varint());
    b.filled_at = LogIndex(in.varint());
    b.filling = {in.varint(), in.u8() != 0};
    for (uint64_t n = in.varint(); n > 0 && in.ok(); --n) {
        const GroupId source(in.varint());
        b.filling.cursors[source] = in.bytes().compact();
    }
}

bool has_moved(const Boundary& b) {
    return !b.tracked.empty() || b.retired_at || b.filling || b.filled_at;
}

// The earliest format that has all its fields.
uint8_t format_of(const Boundary& b) {
    if (b.role != Role()) return kRoleFormat;
    return has_moved(b) ? kMovingFormat : b.restoring ? kRestoringFormat : kFormat;
}

std::vector<std::string> read_names(wire::Reader& in) {
    std::vector<std::string> names;
    for (uint64_t n = in.varint(); n > 0 && in.ok(); --n) {
        std::string name = in.bytes().str();
        if (!names.empty() && name <= names.back()) in.set_failed();
        names.push_back(std::move(name));
    }
    return names;
}

// The fence of app:NAME:BLOCK is older than the keys of its application, and hides none.
void find_fenced_databases(Boundary& b) {
    b.fenced_databases.clear();
    for (const std::string& name : b.fenced)
        if (const auto own = databases_in(name))
            for (uint16_t at = own->block; at < own->block + kApplicationDatabases; ++at)
                if (own->covers(at)) b.fenced_databases.push_back(at);
    std::ranges::sort(b.fenced_databases);
}

bool uses_fenced_key(const Boundary& b, const kv::Command& command) {
    const auto is_fenced = [&b](const Bytes& key, uint16_t database) {
        return b.fences(key.view(), database) || b.fences_database(database);
    };
    if (command.op == kv::Op::Copy && !command.keys.empty())
        return is_fenced(command.keys.front(), command.database) ||
               is_fenced(command.keys.back(), static_cast<uint16_t>(command.number));
    return std::ranges::any_of(
               command.keys, [&](const Bytes& key) { return is_fenced(key, command.database); }) ||
           std::ranges::any_of(command.batch, std::bind_front(uses_fenced_key, std::cref(b)));
}

std::string_view without_colon(std::string_view name) {
    return name.substr(0, name.size() - size_t{name.ends_with(':')});
}

Decided refusal(std::string_view why) { return {{kv::Reply::error(why), {}}, std::nullopt}; }

}  // namespace

std::optional<std::string_view> prefix_of(std::string_view user_key) {
    const size_t colon = user_key.find(':');
    if (colon == std::string_view::npos) return std::nullopt;
    return user_key.substr(0, colon);
}

uint16_t database_of(const kv::Command& command) {
    for (const kv::Command& one : command.batch)
        if (const uint16_t database = database_of(one)) return database;
    return command.database;
}

bool Boundary::fences(std::string_view user_key, uint16_t database) const {
    if (retired_at) return true;
    if (fenced.empty()) return false;
    const auto name = prefix_of(user_key);
    return name && (std::ranges::binary_search(fenced, *name) ||
                    (!is_application_database(database) &&
                     std::ranges::binary_search(fenced, user_key.substr(0, name->size() + 1))));
}

std::vector<std::string> Boundary::prefixes_fenced_in(uint16_t database) const {
    std::vector<std::string> prefixes;
    for (const std::string& name : fenced)
        if (!name.ends_with(':') || !is_application_database(database))
            prefixes.emplace_back(without_colon(name));
    std::ranges::sort(prefixes);
    return prefixes;
}

bool Boundary::fences_database(uint16_t database) const {
    return std::ranges::binary_search(fenced_databases, database);
}

bool Boundary::hides(const Bytes& data_key) const {
    const uint16_t database = kv::database_of(data_key);
    return fences(data_key.view().substr(kv::kDataPrefixBytes), database) ||
           fences_database(database);
}

bool Boundary::withholds(const kv::Command& command) const {
    return restoring ? !command.for_group() : refuses(command);
}

bool Boundary::refuses(const kv::Command& command) const {
    if ((!closed && !since && !retired_at) || command.for_group()) return false;
    bool beyond = closed || (command.spans() && (retired_at || command.generation <= since));
    // A step that locks the whole group has its generation there (core/transaction/step.h).
    if (command.is_step() && command.number > 0)
        beyond |= retired_at || static_cast<uint64_t>(command.number) <= since;
    return beyond || uses_fenced_key(*this, command);
}

Bytes encode(const Boundary& b) {
    wire::Writer out(32);
    const uint8_t format = format_of(b);
    out.u8(format);
    out.varint(b.generation).varint(b.since).u8(b.closed);
    members::write_member(out, b.fenced);
    if (format >= kMovingFormat) {
        members::write_member(out, b.tracked);
        write_move(out, b);
    }
    if (format == kRoleFormat) {
        out.u8(std::to_underlying(b.role.state)).varint(b.role.epoch);
        out.varint(b.role.entry_offset).varint(b.role.since.value);
    }
    if (const Restoring& r = b.restoring)
        out.bytes(r.label).varint(r.position).bytes(r.collection).u8(r.sealed);
    return out.take();
}

Result<Boundary> decode_boundary(const Bytes& bytes) {
    wire::Reader in(bytes);
    const uint8_t format = in.u8();
    if (in.ok() && (format < kFormat || format > kRoleFormat))
        return fail(Errc::Unsupported, "boundary format " + std::to_string(format));
    Boundary b;
    b.generation = in.varint();
    b.since = in.varint();
    const uint8_t closed = in.u8();
    b.closed = closed == 1;
    b.fenced = read_names(in);
    find_fenced_databases(b);
    if (format >= kMovingFormat) {
        b.tracked = read_names(in);
        read_move(in, b);
    }
    if (format == kRoleFormat)
        b.role = {static_cast<Role::State>(in.u8()), in.varint(), in.varint(),
                  LogIndex(in.varint())};
    if (b.role.state > Role::State::Copies || (format >= kMovingFormat && format != format_of(b)))
        in.set_failed();
    if (format == kRestoringFormat || (format >= kMovingFormat && !in.at_end())) {
        b.restoring = {in.bytes().str(), in.varint(), in.bytes().str(), in.u8() != 0};
        if (!b.restoring) in.set_failed();
    }
    const bool odd = b.since > b.generation || (!b.fenced.empty() && !b.since);
    if (!in.ok() || !in.at_end() || closed > 1 || odd) return fail(Errc::Corrupt, "boundary");
    return b;
}

Bytes boundary_key(GroupId group) { return kv::meta_key(group, "boundary"); }

Bytes encode(const Order& order) {
    size_t bytes = 64;
    for (const auto& item : order.items)
        bytes += item.key.size() + item.record.size() + 10;
    wire::Writer out(bytes);
    out.u8(static_cast<uint8_t>(order.what)).varint(order.generation).bytes(order.name);
    if (order.what > Order::What::Track) {
        kv::write_writes(out, order.items);
        return out.varint(order.attempt).varint(order.source.value).bytes(order.cursor).take();
    }
    out.varint(order.items.size());
    for (const auto& item : order.items)
        out.bytes(item.key).bytes(item.record);
    return out.take();
}

Result<Order> decode_order(const Bytes& bytes) {
    wire::Reader in(bytes);
    Order order;
    const uint8_t what = in.u8();
    constexpr uint8_t kUnused = 5;
    if (what < 1 || what == kUnused || what > static_cast<uint8_t>(Order::What::Release))
        in.set_failed();
    order.what = static_cast<Order::What>(what);
    order.generation = in.varint();
    order.name = in.bytes().str();
    if (order.what > Order::What::Track) {
        order.items = kv::read_writes(in);
        order.attempt = in.varint();
        order.source = GroupId(in.varint());
        order.cursor = in.bytes();
    } else {
        for (uint64_t n = in.varint(); n > 0 && in.ok(); --n)
            order.items.push_back({in.bytes(), in.bytes()});
    }
    if (!in.ok() || !in.at_end()) return fail(Errc::Corrupt, "order of a boundary");
    return order;
}

kv::Command command_of(const Order& order, KeyspaceId keyspace) {
    return {.op = kv::Op::Boundary, .keyspace = keyspace, .values = {encode(order)}};
}

bool is_order(const kv::Command& command, Order::What what) {
    return command.op == kv::Op::Boundary && !command.values.empty() &&
           command.values[0].view().starts_with(static_cast<char>(what));
}

bool withdraws_keys(const kv::Command& command) {
    using enum Order::What;
    return command.op == kv::Op::Restore || is_order(command, Fence) || is_order(command, Close) ||
           is_order(command, Retire) || is_order(command, ChangeRole);
}

Decided evaluate(const Boundary& now, const kv::Command& command, Place place,
                 const kv::Context& context) {
    const auto order =
        command.values.size() == 1
            ? decode_order(command.values.front())
            : Result<Order>(std::unexpected(Error{Errc::Corrupt, "an order has one value"}));
    if (!order) return refusal(kNoOrder);
    if (order->generation < now.generation) return refusal(kLate);
    Boundary next = now;
    next.generation = std::max(now.generation, order->generation);
    Decided decided;
    decided.evaluation.reply = kv::Reply::ok();
    auto& writes = decided.evaluation.writes;
    const auto at = std::ranges::lower_bound(next.fenced, order->name);
    const bool there = at != next.fenced.end() && *at == order->name;
    switch (order->what) {
        case Order::What::Fence:
            if ((!check_name(without_colon(order->name)) && !application_in(order->name)) ||
                order->generation == 0)
                return refusal(kNoOrder);
            if (there) break;
            // A half-restored key must not move out. The order is sent again until it is taken.
            if (now.restoring.position) return refusal(kRestoring);
            next.fenced.insert(at, order->name);
            next.since = next.generation;
            break;
        case Order::What::Track:
        case Order::What::Attempt:
        case Order::What::Fill:
        case Order::What::Complete:
        case Order::What::Retire:
        case Order::What::Release:
            decided.evaluation.reply = move(*order, place, context, next, writes);
            if (decided.evaluation.reply.kind != kv::Reply::Kind::Error) break;
            return {{std::move(decided.evaluation.reply), {}}, std::nullopt};
        case Order::What::Lift:
            end_tracking(order->name, next, place, writes);
            if (!there) break;
            next.fenced.erase(at);
            next.since = next.generation;
            break;
        case Order::What::Open:
            next.closed = false;
            if (order->name == kAllKeys) {  // by a recovery
                next.retired_at = {};
                end_tracking(order->name, next, place, writes);
            }
            if (std::exchange(next.filling, {}))
                next.filled_at = next.role.entry_of(context.revision);
            break;
        case Order::What::Close:
            next.closed = !MUTANT(catalogue_close_ignored);
            break;
        case Order::What::ChangeRole:
        case Order::What::Stage:
        case Order::What::Apply:
            return refusal(kNoOrder);
        case Order::What::Await:
            next.restoring.label = order->name;
            break;
        case Order::What::Clear:
            if (!clear(*order, now, place, writes)) return refusal(kNoOrder);
            end_tracking(order->name, next, place, writes);
            break;
    }
    find_fenced_databases(next);
    writes.push_back({boundary_key(place.group), encode(next)});
    decided.boundary = std::move(next);
    return decided;
}

bool is_of(std::string_view name, uint16_t database, std::string_view user_key) {
    if (const auto own = application_in(name)) return own->covers(database);
    return prefix_of(user_key) == without_colon(name) &&
           !(name.ends_with(':') && is_application_database(database));
}

bool is_of(KeyspaceId keyspace, std::string_view name, const Bytes& key) {
    if (key.size() < kv::kDataPrefixBytes ||
        !key.view().starts_with(kv::data_prefix(keyspace).view()))
        return false;
    return is_of(name, kv::database_of(key), key.view().substr(kv::kDataPrefixBytes));
}

std::optional<Bytes> seek(KeyspaceId keyspace, std::string_view name, const Bytes& from) {
    if (const auto own = application_in(name)) {
        if (is_of(keyspace, name, from)) return kv::next_key(from);
        Bytes start = kv::data_key(
            keyspace, own->number ? static_cast<uint16_t>(own->first ^ *own->number) : own->block,
            "");
        return from < start ? std::optional(std::move(start)) : std::nullopt;
    }
    const std::string first = std::string(without_colon(name)) + ":";
    if (from.empty()) return kv::data_key(keyspace, 0, first);
    if (from.size() < kv::kDataPrefixBytes ||
        !from.view().starts_with(kv::data_prefix(keyspace).view()))
        return std::nullopt;
    const uint32_t database = (uint32_t{from[5]} << 8) | from[6];
    if (is_of(keyspace, name, from)) return kv::next_key(from);
    if (name.ends_with(':') && is_application_database(database))
        return kv::data_key(keyspace, kLastApplicationDatabase + 1, first);
    if (from.view().substr(kv::kDataPrefixBytes) < first)
        return kv::data_key(keyspace, static_cast<uint16_t>(database), first);
    if (database == UINT16_MAX) return std::nullopt;
    return kv::data_key(keyspace, static_cast<uint16_t>(database + 1), first);
}

}  // namespace asterias::catalogue
