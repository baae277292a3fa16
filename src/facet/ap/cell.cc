#include "facet/ap/cell.h"

#include <algorithm>
#include <bit>
#include <charconv>
#include <cmath>
#include <tuple>

#include "base/ascii.h"
#include "base/hash.h"
#include "core/store/arguments.h"

namespace asterias::ap {
namespace {

using quorum::Versions;

constexpr uint8_t kCellFormat = 1;
constexpr uint8_t kHasVersions = 1, kHasCounters = 2, kHasDeadline = 4;
constexpr size_t kContextBytesMax = 16 * 1024;
constexpr uint64_t kCountMost = uint64_t{1} << 62;

// An actor is only its epoch here, which a copy draws at random.
crdt::Dot read_dot(wire::Reader& in) {
    const crdt::Dot dot{{{}, in.u64()}, in.varint()};
    if (dot.counter == 0 || dot.counter > kCountMost) in.set_failed();
    return dot;
}

void write_clock(wire::Writer& out, const crdt::VectorClock& clock) {
    out.varint(clock.counters().size());
    for (const auto& [actor, counter] : clock.counters())
        out.u64(actor.epoch).varint(counter);
}

crdt::VectorClock read_clock(wire::Reader& in) {
    crdt::VectorClock clock;
    for (uint64_t left = in.varint(); left > 0 && in.ok(); --left)
        clock.raise(read_dot(in));
    return clock;
}

void write_versions(wire::Writer& out, const Versions& versions) {
    write_clock(out, versions.seen);
    out.varint(versions.siblings.size());
    for (const auto& [dot, version] : versions.siblings)
        out.u64(dot.actor.epoch)
            .varint(dot.counter)
            .u64(version.written.value)
            .bytes(*version.value);
}

void read_versions(wire::Reader& in, Versions& versions) {
    versions.seen = read_clock(in);
    for (uint64_t left = in.varint(); left > 0 && in.ok(); --left) {
        const crdt::Dot dot = read_dot(in);
        const HybridTime written(in.u64());
        versions.siblings[dot] = {in.bytes().str(), written, {}};
        if (!versions.seen.contains(dot)) in.set_failed();
    }
}

void write_counter(wire::Writer& out, const crdt::Counter& counter) {
    out.varint(counter.slots().size());
    for (const auto& [actor, slot] : counter.slots())
        out.u64(actor.epoch)
            .varint(slot.changes)
            .varint(slot.sum)
            .varint(std::bit_cast<uint64_t>(slot.real))
            .varint(slot.real_since)
            .u64(slot.changed.value);
}

void read_counter(wire::Reader& in, crdt::Counter& counter) {
    for (uint64_t left = in.varint(); left > 0 && in.ok(); --left) {
        const crdt::Dot dot = read_dot(in);
        const crdt::Counter::Slot slot{dot.counter, in.varint(), std::bit_cast<double>(in.varint()),
                                       in.varint(), HybridTime(in.u64())};
        if (!std::isfinite(slot.real)) in.set_failed();
        counter.merge(dot.actor, slot);
    }
}

double number_or_zero(std::string_view text) {
    long double number = 0;
    return kv::parse_float(text, number) ? static_cast<double>(number) : 0;
}

double score_of(const Versions& versions) {
    const auto score = [](const auto& sibling) {
        const std::string_view text = *sibling.second.value;
        return number_or_zero(text.substr(0, text.size() - !text.empty()));
    };
    const auto all_have = [&versions](ScoreRule rule) {
        return std::ranges::all_of(versions.siblings, [rule](const auto& sibling) {
            return sibling.second.value->ends_with(static_cast<char>(rule));
        });
    };
    if (versions.siblings.empty()) return 0;
    if (all_have(ScoreRule::Highest))
        return score(*std::ranges::max_element(versions.siblings, {}, score));
    if (all_have(ScoreRule::Lowest))
        return score(*std::ranges::min_element(versions.siblings, {}, score));
    return score(*latest_of(versions));
}

// Requires: there is a version. A deadline may have the label of the write that it follows.
const quorum::Version& winning_deadline(const Versions& deadline) {
    const auto rank = [](const auto& one) {
        return std::tuple(one.second.written, *one.second.value != kNoDeadline, one.first);
    };
    return std::ranges::max_element(deadline.siblings, {}, rank)->second;
}

uint32_t check_of(const Bytes& key, std::string_view clock) {
    return static_cast<uint32_t>(stable_hash(key.view()) ^ stable_hash(clock));
}

kv::Item item_of_key(const Bytes& key, const Cell& head) {
    kv::Record record;
    record.expiry_ms = head.deadline_ms();
    if (!head.is_tombstone()) record.value = encode(head);
    BytesBuilder name(key.size());
    kv::append_big_endian(name, database_of(key), 2);
    name.append(user_key_of(key).view());
    return {kv::Space::Data, name.take(), kv::encode(record)};
}

}  // namespace

std::map<crdt::Dot, quorum::Version>::const_iterator latest_of(const Versions& versions) {
    return std::ranges::max_element(versions.siblings, {}, [](const auto& sibling) {
        return std::pair(sibling.second.written, sibling.first);
    });
}

void Cell::merge(const Cell& other) {
    versions.merge(other.versions, quorum::Conflicts::KeepSiblings);
    deadline.merge(other.deadline, quorum::Conflicts::KeepSiblings);
    for (auto& [dot, version] : deadline.siblings)
        if (const auto same = other.deadline.siblings.find(dot);
            same != other.deadline.siblings.end())
            version.written = std::max(version.written, same->second.written);
    added.merge(other.added);
    removed.merge(other.removed);
}

void Cell::remove_value(HybridTime until) {
    std::erase_if(versions.siblings,
                  [until](const auto& sibling) { return sibling.second.written <= until; });
    for (const auto& [actor, slot] : added.slots())
        if (slot.changed <= until) removed.merge(actor, slot);
}

HybridTime Cell::written() const {
    HybridTime latest = versions.latest();
    if (added != removed)
        for (const auto& [actor, slot] : added.slots())
            latest = std::max(latest, slot.changed);
    return latest;
}

std::string Cell::value(Kind kind) const {
    const crdt::Counter::Sum sum = added.since(removed);
    const auto plus_sum = [&sum](double base) {
        const double total = base + static_cast<double>(sum.whole) + sum.real;
        return std::isnan(total) ? 0 : total;
    };
    if (kind == Kind::SortedSet) return kv::Reply::real(plus_sum(score_of(versions))).text.str();
    std::string base = versions.siblings.empty() ? "0" : *latest_of(versions)->second.value;
    if (added == removed) return base;
    if (int64_t whole = 0; sum.real == 0 && kv::parse_integer(base, whole))
        return std::to_string(
            static_cast<int64_t>(static_cast<uint64_t>(whole) + static_cast<uint64_t>(sum.whole)));
    long double number = 0;
    // Increments that met a concurrent text have nothing to add to.
    if (!kv::parse_float(base, number)) return base;
    std::array<char, 1100> text{};  // holds any double without an exponent
    return {text.data(),
            std::to_chars(text.data(), text.data() + text.size(),
                          plus_sum(static_cast<double>(number)), std::chars_format::fixed)
                .ptr};
}

bool Cell::has_deadline() const {
    return !deadline.siblings.empty() && *winning_deadline(deadline).value != kNoDeadline;
}

int64_t Cell::deadline_ms() const {
    if (deadline.siblings.empty()) return 0;
    const quorum::Version& latest = winning_deadline(deadline);
    int64_t at_ms = 0;
    if (latest.written < versions.latest() || !kv::parse_integer(*latest.value, at_ms)) return 0;
    return std::max(at_ms, kFirstDeadlineMs);
}

// The label of a deadline is at least those that its writer had seen.
HybridTime Cell::lapse() const {
    return std::max(crdt::label_of(WallTime{deadline_ms() * 1000}), deadline.latest());
}

void remove_expired(std::map<Bytes, Cell>& cells, int64_t now_ms) {
    Bytes expired;
    HybridTime lapse;
    for (auto& [id, cell] : cells) {
        if (const int64_t at_ms = cell.deadline_ms(); at_ms && at_ms <= now_ms) {
            expired = id;
            lapse = cell.lapse();
            cell.deadline.siblings.clear();
        }
        if (key_of(id) == expired) cell.remove_value(lapse);
    }
}

Bytes encode(const Cell& cell) {
    const int parts = (cell.versions.seen.counters().empty() ? 0 : kHasVersions) |
                      (cell.added.slots().empty() ? 0 : kHasCounters) |
                      (cell.deadline.seen.counters().empty() ? 0 : kHasDeadline);
    if (parts == 0) return {};
    size_t bytes = 96;
    for (const auto& [dot, version] : cell.versions.siblings)
        bytes += version.value->size();
    wire::Writer out(bytes);
    out.u8(kCellFormat).u8(static_cast<uint8_t>(parts));
    if (parts & kHasVersions) write_versions(out, cell.versions);
    if (parts & kHasCounters) {
        write_counter(out, cell.added);
        write_counter(out, cell.removed);
    }
    if (parts & kHasDeadline) write_versions(out, cell.deadline);
    return out.take();
}

std::optional<Cell> decode_cell(const Bytes& state) {
    std::optional<Cell> cell(std::in_place);
    if (state.empty()) return cell;
    wire::Reader in(state);
    if (in.u8() != kCellFormat) return std::nullopt;
    const uint8_t parts = in.u8();
    if (parts & kHasVersions) read_versions(in, cell->versions);
    if (parts & kHasCounters) {
        read_counter(in, cell->added);
        read_counter(in, cell->removed);
        if (!cell->removed.slots().empty()) cell->added.merge(cell->removed);
    }
    if (parts & kHasDeadline) read_versions(in, cell->deadline);
    if (!in.ok() || !in.at_end()) cell.reset();
    return cell;
}

Bytes context_of(const Bytes& key, const crdt::VectorClock& seen) {
    wire::Writer out;
    write_clock(out, seen);
    out.u32(check_of(key, out.view()));
    return Bytes::copy(to_hex(out.view()));
}

std::optional<crdt::VectorClock> parse_context(const Bytes& key, std::string_view text) {
    const auto bytes = text.size() <= kContextBytesMax ? from_hex(text) : std::nullopt;
    if (!bytes) return std::nullopt;
    const Bytes whole = Bytes::copy(*bytes);
    wire::Reader in(whole);
    crdt::VectorClock clock = read_clock(in);
    const uint32_t check = check_of(key, whole.view().substr(0, in.position()));
    if (in.u32() != check || !in.ok() || !in.at_end()) return std::nullopt;
    return clock;
}

std::vector<kv::Item> items_of(const std::map<Bytes, Cell>& cells, Bytes& last_key) {
    const Cell none;
    std::vector<kv::Item> items;
    for (const auto& [id, cell] : cells) {
        if (!cell.has_value()) continue;
        const Bytes key = key_of(id);
        if (std::exchange(last_key, key) != key) {
            const auto head = cells.find(key);
            items.push_back(item_of_key(key, head == cells.end() ? none : head->second));
        }
        if (id == key) continue;
        const char kind = static_cast<char>(kind_of(id));
        items.push_back(
            {kv::Space::Elements, Bytes::copy(kind + element_of(id).str()), encode(cell)});
    }
    return items;
}

}  // namespace asterias::ap
