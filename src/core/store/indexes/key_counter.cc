#include "core/store/indexes/key_counter.h"

#include <algorithm>
#include <bit>
#include <utility>

#include "base/big_endian.h"
#include "base/check.h"
#include "base/hash.h"
#include "wire/reader.h"
#include "wire/writer.h"

namespace asterias::kv {
namespace {

constexpr uint8_t kKeySampleFormat = 1;
constexpr uint8_t kHasDeadline = 1;
constexpr size_t kPrefixBytes = 9, kDatabaseBytes = 11, kRowBytes = 19;
constexpr size_t kKeyInRowMax = 1024;
// Keys of a sample: below the first a walk is due, below the second the count is not told. In
// between the walk has time to end, although keys go fast.
constexpr uint64_t kFew = 6000, kTooFew = 1024;
constexpr int kDrawsMax = 1000;
constexpr size_t kFewToDraw = 1024;

bool begins_with(uint64_t hash, uint8_t zero_bits) {
    return zero_bits == 0 || (zero_bits < 64 && hash >> (64 - zero_bits) == 0);
}

uint32_t prefix_hash(std::string_view name) {
    return static_cast<uint32_t>(stable_hash(name) >> 32) | 1;
}

uint32_t prefix_of(std::string_view user_key) {
    const size_t colon = user_key.find(':');
    return colon == std::string_view::npos ? 0 : prefix_hash(user_key.substr(0, colon));
}

std::vector<uint32_t> hashes_of(const std::vector<std::string>& names) {
    std::vector<uint32_t> hashes;
    hashes.reserve(names.size());
    for (const auto& name : names)
        hashes.push_back(prefix_hash(name));
    std::ranges::sort(hashes);
    return hashes;
}

}  // namespace

Bytes key_sample_prefix(GroupId group) { return group_prefix(Space::KeySample, group); }

Bytes KeyCounter::row(uint16_t database, uint64_t hash) const {
    BytesBuilder out(kRowBytes);
    out.append(key_sample_prefix(group_).view());
    append_big_endian(out, database, 2);
    append_big_endian(out, hash, 8);
    return out.take();
}

Write KeyCounter::known_row(uint16_t database, const Sample& sample) const {
    const char value[] = {static_cast<char>(kKeySampleFormat), static_cast<char>(sample.known)};
    return {row(database, 0).slice(0, kDatabaseBytes), Bytes::copy({value, sizeof value})};
}

Write KeyCounter::drop_rows(uint16_t database, uint8_t least, uint8_t below) const {
    const uint64_t from = below >= 64 ? 0 : uint64_t{1} << (64 - below);
    Bytes end = least == 0 ? after_prefix(row(database, 0).slice(0, kDatabaseBytes))
                           : row(database, uint64_t{1} << (64 - least));
    return {row(database, from), {}, std::move(end)};
}

// --- loading -------------------------------------------------------------------------------------

Result<void> KeyCounter::load(const Bytes& key, const Bytes& value) {
    wire::Reader in(value);
    const uint8_t format = in.u8();
    if (in.ok() && format != kKeySampleFormat)
        return fail(Errc::Unsupported, "key count format " + std::to_string(format));
    if (!in.ok() || key.size() < kPrefixBytes) return fail(Errc::Corrupt, "key count");
    if (key.size() == kPrefixBytes) {
        complete_ = true;
        return {};
    }
    if (key.size() != kDatabaseBytes && key.size() != kRowBytes)
        return fail(Errc::Corrupt, "key count");
    const auto database = static_cast<uint16_t>(key[9] << 8 | key[10]);
    Sample& s = samples_[database];
    if (key.size() == kDatabaseBytes) {
        s.known = s.noted = in.u8();
        return in.ok() ? Result<void>() : fail(Errc::Corrupt, "key count");
    }
    const uint64_t hash = from_big_endian(key.view().substr(0, kRowBytes).substr(kDatabaseBytes));
    const uint8_t flags = in.u8();
    const uint32_t prefix = in.u32();
    if (!in.ok()) return fail(Errc::Corrupt, "key count");
    if (begins_with(hash, s.known)) {
        const bool deadline = flags & kHasDeadline;
        s.keys[hash] = {prefix, deadline};
        ++s.present;
        s.deadlines += deadline;
    } else {
        s.noted = 0;  // loaded() sees that a walk left it
    }
    return {};
}

void KeyCounter::loaded(std::vector<Write>& rows) {
    for (auto& [database, s] : samples_) {
        if (!complete_) {
            rows.push_back(drop_rows(database, 0, 64));
            s = {kNothing, 0, {}, 0, 0};
        } else if (s.noted < s.known) {
            rows.push_back(drop_rows(database, 0, s.known));
            s.noted = s.known;
        }
    }
}

std::vector<Sampled> sampled_keys(KeyspaceId keyspace, const std::vector<Pair>& rows) {
    std::vector<Sampled> keys;
    uint8_t known = 0;  // of the database whose rows follow
    std::optional<uint16_t> database;
    for (const auto& [key, value] : rows) {
        if (key.size() < kDatabaseBytes || value.size() < 2) continue;
        const auto of = static_cast<uint16_t>(key[9] << 8 | key[10]);
        if (std::exchange(database, of) != of) known = 0;
        if (key.size() == kDatabaseBytes) {
            known = std::min<uint8_t>(value[1], 63);
            continue;
        }
        uint64_t hash = 0;
        for (size_t i = kDatabaseBytes; i < std::min(key.size(), kRowBytes); ++i)
            hash = hash << 8 | key[i];
        const Bytes user_key = KeyCounter::key_of(value);
        if (user_key.empty() || !begins_with(hash, known)) continue;
        keys.push_back(
            {data_key(keyspace, of, user_key.view()), static_cast<double>(uint64_t{1} << known)});
    }
    return keys;
}

// --- what is written -----------------------------------------------------------------------------

KeyCounter::Sample& KeyCounter::sample(uint16_t database) {
    const auto [it, fresh] = samples_.try_emplace(database);
    if (fresh && !complete_ && !emptied_) it->second.known = kNothing;
    return it->second;
}

void KeyCounter::note(const Write& write, std::vector<Write>& rows) {
    if (!write.until.empty()) return clear(write, rows);
    const std::string_view user_key = write.key.view().substr(kDataPrefixBytes);
    if (write.record.empty())
        remove(database_of(write.key), user_key, rows);
    else
        put(database_of(write.key), user_key, has_expiry(write.record), rows);
}

void KeyCounter::put(uint16_t database, std::string_view user_key, bool deadline,
                     std::vector<Write>& rows) {
    Sample& s = sample(database);
    const uint64_t hash = stable_hash(user_key);
    if (!begins_with(hash, s.noted)) return;
    const auto [it, fresh] = s.keys.try_emplace(hash);
    Entry& entry = it->second;
    const bool there = !fresh && !entry.gone;
    if (there && entry.deadline == deadline) return;
    if (begins_with(hash, s.known)) {
        s.present += !there;
        s.deadlines += deadline;
        s.deadlines -= there && entry.deadline;
    }
    if (fresh) entry.prefix = prefix_of(user_key);
    entry.deadline = deadline;
    entry.gone = false;
    wire::Writer value(kHeadBytes + user_key.size());
    value.u8(kKeySampleFormat).u8(deadline ? kHasDeadline : 0).u32(entry.prefix);
    if (user_key.size() <= kKeyInRowMax) value.raw(user_key);
    rows.push_back({row(database, hash), value.take()});
    if (s.keys.size() > kSampleMax) thin(database, s, rows);
}

void KeyCounter::remove(uint16_t database, std::string_view user_key, std::vector<Write>& rows) {
    const auto at = samples_.find(database);
    if (at == samples_.end() && !walking_) return;
    Sample& s = sample(database);
    const uint64_t hash = stable_hash(user_key);
    if (!begins_with(hash, s.noted)) return;
    const bool counts = begins_with(hash, s.known);
    const auto it = s.keys.find(hash);
    const bool there = it != s.keys.end() && !it->second.gone;
    if (there) {
        if (counts) {
            --s.present;
            s.deadlines -= it->second.deadline;
        }
        rows.push_back({row(database, hash), {}});
    }
    if (counts || !walking_) {
        if (there) s.keys.erase(it);
        return;
    }
    s.keys[hash] = {0, false, true};  // the walk may find it in its older view
    if (s.keys.size() > kSampleMax) thin(database, s, rows);
}

// Half of the sample goes.
void KeyCounter::thin(uint16_t database, Sample& s, std::vector<Write>& rows) {
    while (s.keys.size() > kSampleMax) {
        const uint8_t before = s.noted++;
        std::erase_if(s.keys, [&](const auto& e) { return !begins_with(e.first, s.noted); });
        rows.push_back(drop_rows(database, before, s.noted));
    }
    if (s.known >= s.noted) return;
    s.known = s.noted;
    s.present = s.deadlines = 0;
    for (const auto& [hash, entry] : s.keys) {
        s.present += !entry.gone;
        s.deadlines += entry.deadline;
    }
    rows.push_back(known_row(database, s));
}

// A flush: of one database, or of all.
void KeyCounter::clear(const Write& range, std::vector<Write>& rows) {
    // Also of a database that a walk under way has not come to.
    if (range.key.size() < kDataPrefixBytes)
        emptied_ = true;
    else
        sample(database_of(range.key));
    for (auto& [database, s] : samples_) {
        const Bytes prefix = database_prefix(keyspace_, database);
        if (prefix < range.key || range.until <= prefix) continue;
        rows.push_back(drop_rows(database, 0, 64));
        s = {};
        rows.push_back(known_row(database, s));
    }
}

// --- the walk ------------------------------------------------------------------------------------

bool KeyCounter::wants_walk() const {
    if (walking_) return false;
    return !complete_ || std::ranges::any_of(samples_, [](const auto& s) {
        return s.second.known > 0 && s.second.present < kFew;
    });
}

KeyCounter::Range KeyCounter::begin_walk() {
    CHECK(!walking_, "one walk at a time");
    walking_ = true;
    Bytes from = data_prefix(keyspace_);
    Bytes to = after_prefix(from);
    if (!complete_) return {std::move(from), std::move(to)};
    Range range;
    for (auto& [database, s] : samples_) {
        if (s.known == 0 || s.present >= kFew) continue;
        // Back to half a sample.
        const auto more =
            static_cast<int>(std::bit_width(kSampleMax / 2 / std::max<uint64_t>(s.present, 1))) - 1;
        s.noted = static_cast<uint8_t>(std::max(0, s.known - std::max(more, 1)));
        const Bytes prefix = database_prefix(keyspace_, database);
        if (range.from.empty()) range.from = prefix;
        range.to = after_prefix(prefix);
    }
    return range;
}

void KeyCounter::found(const Bytes& data_key, bool has_deadline, std::vector<Write>& rows) {
    const Sample& s = sample(database_of(data_key));
    const std::string_view user_key = data_key.view().substr(kDataPrefixBytes);
    const uint64_t hash = stable_hash(user_key);
    // What is noted already is newer than the view of the walk.
    if (begins_with(hash, s.known) || !begins_with(hash, s.noted) || s.keys.contains(hash)) return;
    put(database_of(data_key), user_key, has_deadline, rows);
}

void KeyCounter::end_walk(std::vector<Write>& rows) {
    CHECK(walking_, "it was begun");
    walking_ = false;
    for (auto& [database, s] : samples_) {
        if (s.noted == s.known) continue;
        std::erase_if(s.keys, [](const auto& e) { return e.second.gone; });
        s.known = s.noted;
        s.present = s.keys.size();
        s.deadlines = static_cast<uint64_t>(
            std::ranges::count_if(s.keys, [](const auto& e) { return e.second.deadline; }));
        rows.push_back(known_row(database, s));
    }
    if (std::exchange(complete_, true)) return;
    const char value[] = {static_cast<char>(kKeySampleFormat)};
    rows.push_back({key_sample_prefix(group_), Bytes::copy({value, sizeof value})});
}

// --- what is asked -------------------------------------------------------------------------------

bool KeyCounter::is_hidden(const Entry& entry, const std::vector<uint32_t>& hidden) const {
    return entry.prefix && std::ranges::binary_search(hidden, entry.prefix);
}

std::optional<KeyCounter::Count> KeyCounter::count(uint16_t database,
                                                   const std::vector<std::string>& hidden) const {
    const auto at = samples_.find(database);
    if (at == samples_.end()) return complete_ ? std::optional<Count>(Count{}) : std::nullopt;
    const Sample& s = at->second;
    if (s.known == kNothing || (s.known > 0 && s.present < kTooFew)) return std::nullopt;
    Count count{s.present, s.deadlines, s.known == 0};
    if (!hidden.empty()) {
        const auto hashes = hashes_of(hidden);
        for (const auto& [hash, entry] : s.keys) {
            if (entry.gone || !begins_with(hash, s.known) || !is_hidden(entry, hashes)) continue;
            --count.keys;
            count.deadlines -= entry.deadline;
        }
    }
    count.keys <<= s.known;
    count.deadlines <<= s.known;
    return count;
}

std::vector<uint16_t> KeyCounter::databases() const {
    std::vector<uint16_t> databases;
    for (const auto& [database, s] : samples_)
        if (s.present > 0) databases.push_back(database);
    return databases;
}

// A bucket and a place in it, until there is a key: so each has the same chance. Of a few keys,
// which may be left in many buckets, one is counted off.
std::optional<Bytes> KeyCounter::draw(uint16_t database, const std::vector<std::string>& hidden,
                                      Prng& prng) const {
    constexpr uint64_t kPlaces = 8;  // a bucket has hardly ever more keys
    const auto at = samples_.find(database);
    if (at == samples_.end() || at->second.keys.empty()) return std::nullopt;
    const auto& keys = at->second.keys;
    const auto hashes = hashes_of(hidden);
    const auto may_be_drawn = [&](const auto& key) {
        return begins_with(key.first, at->second.known) && !key.second.gone &&
               !is_hidden(key.second, hashes);
    };
    for (int i = 0; i < kDrawsMax; ++i) {
        if (keys.size() <= kFewToDraw) {
            const auto it =
                std::next(keys.begin(), static_cast<std::ptrdiff_t>(prng.below(keys.size())));
            if (may_be_drawn(*it)) return row(database, it->first);
            continue;
        }
        const size_t bucket = prng.below(keys.bucket_count());
        const uint64_t place = prng.below(kPlaces);
        if (place >= keys.bucket_size(bucket)) continue;
        const auto it = std::next(keys.begin(bucket), static_cast<std::ptrdiff_t>(place));
        if (may_be_drawn(*it)) return row(database, it->first);
    }
    return std::nullopt;
}

Bytes KeyCounter::key_of(const Bytes& value) {
    return value.size() > kHeadBytes ? value.suffix(kHeadBytes) : Bytes();
}

}  // namespace asterias::kv
