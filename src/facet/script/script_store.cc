#include "facet/script/script_store.h"

#include "base/ascii.h"
#include "base/check.h"
#include "facet/lua/sha1.h"
#include "facet/script/limits.def"

namespace asterias::kv {
namespace {

constexpr uint64_t kRecordsOfOneBytes = 128;  // storage overhead per script or function

// In a record's key, these are the first and the second byte after the keyspace.
constexpr char kOfScripts = 's', kOfLibraries = 'f';
constexpr char kEntry = 'e', kText = 't', kSlot = 'r', kTotals = 'n', kFunction = 'f';

// The keys of an application have this byte and its block before those two.
constexpr char kOfApplication = 'a';

// Adds a length prefix, because a script may be empty but a record may not.
Bytes text_record(const Bytes& text) { return wire::Writer(text.size() + 8).bytes(text).take(); }

// The digest is checked because a restore may have mixed two libraries of the same name.
std::optional<Bytes> text_with_digest(const std::optional<Bytes>& record, std::string_view digest) {
    if (!record) return std::nullopt;
    Bytes text = wire::Reader(*record).bytes();
    if (lua::sha1_hex(text.view()) != digest) return std::nullopt;
    return text;
}

std::string start_of(uint16_t scope, char part) {
    if (scope == 0) return {part};
    return {kOfApplication, static_cast<char>(scope >> 8), static_cast<char>(scope), part};
}

void remove_all(Layer& records, KeyspaceId keyspace, const std::string& start) {
    const Bytes prefix = script_key(keyspace, start);
    records.remove_range(prefix, after_prefix(prefix));
}

Bytes encode_library(const Library& library) {
    wire::Writer out;
    out.bytes(library.name).bytes(library.digest).varint(library.bytes);
    for (const auto& [name, description, flags] : library.functions)
        out.bytes(name).u8(flags).u8(description.has_value()).bytes(description.value_or(""));
    return out.take();
}

Library decode_library(const Bytes& record) {
    wire::Reader in(record);
    Library library{in.bytes().str(), in.bytes().str(), in.varint(), {}};
    while (!in.at_end()) {
        lua::Function& function = library.functions.emplace_back();
        function.name = in.bytes().str();
        function.flags = in.u8();
        const bool is_described = in.u8() != 0;
        if (const Bytes description = in.bytes(); is_described)
            function.description = description.str();
    }
    CHECK(in.ok(), "a stored library can be decoded; FUNCTION FLUSH deletes it");
    return library;
}

}  // namespace

std::optional<std::string_view> as_shared_library(std::string_view key, uint16_t scope) {
    const std::string start = start_of(scope, kOfLibraries);
    if (!key.starts_with(start)) return std::nullopt;
    return key.substr(start.size() - 1);
}

struct Scripts::Entry {
    uint8_t flags;
    Stay stay;
    uint64_t bytes;
};

Bytes Scripts::key(char kind, std::string_view name) const {
    return script_key(keyspace_, (start_of(scope_, kOfScripts) + kind).append(name));
}

std::optional<Scripts::Entry> Scripts::entry(std::string_view digest) const {
    if (digest.size() != lua::kDigestBytes) return std::nullopt;
    const auto record = records_.get(key(kEntry, digest));
    if (!record) return std::nullopt;
    wire::Reader in(*record);
    const Entry found{in.u8(), static_cast<Stay>(in.u8()), in.varint()};
    CHECK(in.ok(), "a stored script can be decoded; SCRIPT FLUSH deletes it");
    return found;
}

std::optional<uint8_t> Scripts::find(std::string_view digest) const {
    return entry(digest).transform([](const Entry& found) { return found.flags; });
}

std::optional<Bytes> Scripts::text(std::string_view digest) const {
    if (digest.size() != lua::kDigestBytes) return std::nullopt;
    return text_with_digest(records_.get(key(kText, digest)), digest);
}

uint64_t Scripts::free_slot(const Bytes& slot) {
    const auto digest = records_.get(slot);
    const auto old = digest ? entry(digest->view()) : std::nullopt;
    if (!old || old->stay == Stay::Loaded) return 0;
    records_.remove(key(kEntry, digest->view()));
    records_.remove(key(kText, digest->view()));
    return old->bytes;
}

// Scripts that were run but never loaded occupy a ring of slots, so new ones evict the oldest.
bool Scripts::store(std::string_view digest, const Bytes& text, uint8_t flags, Stay stay) {
    const auto known = entry(digest);
    if (known && known->stay >= stay) return true;
    const uint64_t bytes = text.size() + kRecordsOfOneBytes;
    if (!known) {
        wire::Reader totals(records_.get(key(kTotals, "")).value_or(Bytes()));
        uint64_t total = totals.varint(), next_slot = totals.varint();
        const bool fits = total + bytes <= kStoredScriptsBytesMax;
        if (!fits && stay == Stay::Loaded) return false;
        if (stay == Stay::Run) {
            const Bytes slot = key(kSlot, std::to_string(next_slot++ % kEvalScriptsMax));
            total -= std::min(total, free_slot(slot));
            fits ? records_.put(slot, Bytes::copy(digest)) : records_.remove(slot);
        }
        total += fits ? bytes : 0;
        records_.put(key(kTotals, ""), wire::Writer().varint(total).varint(next_slot).take());
        if (!fits) return false;
        records_.put(key(kText, digest), text_record(text));
    }
    records_.put(key(kEntry, digest),
                 wire::Writer().u8(flags).u8(std::to_underlying(stay)).varint(bytes).take());
    return true;
}

void Scripts::flush() { remove_all(records_, keyspace_, start_of(scope_, kOfScripts)); }

uint64_t Scripts::used_bytes() const {
    const auto totals = records_.get(key(kTotals, ""));
    return totals ? wire::Reader(*totals).varint() : 0;
}

Bytes Libraries::key(char kind, std::string_view name) const {
    return script_key(keyspace_, (start_of(scope_, kOfLibraries) + kind).append(name));
}

std::optional<Libraries::Found> Libraries::find_function(std::string_view name) const {
    if (!lua::is_valid_name(name)) return std::nullopt;
    const auto record = records_.get(key(kFunction, lower_case(name)));
    if (!record) return std::nullopt;
    wire::Reader in(*record);
    Found found{in.bytes().str(), in.bytes().str(), in.u8()};
    CHECK(in.ok(), "a stored function can be decoded; FUNCTION FLUSH deletes it");
    return found;
}

std::optional<Library> Libraries::find(std::string_view name) const {
    if (!lua::is_valid_name(name)) return std::nullopt;
    return records_.get(key(kEntry, name)).transform(decode_library);
}

std::vector<Library> Libraries::all() const {
    const Bytes prefix = key(kEntry, "");
    std::vector<Library> libraries;
    for (const Pair& pair :
         records_.range(prefix, after_prefix(prefix), 2 * kLibrariesMax, Direction::Up))
        libraries.push_back(decode_library(pair.value));
    return libraries;
}

std::optional<Bytes> Libraries::code(std::string_view library, std::string_view digest) const {
    return text_with_digest(records_.get(key(kText, library)), digest);
}

std::optional<Reply> Libraries::add(Library library, const Bytes& code) {
    for (const lua::Function& function : library.functions) {
        const auto other = find_function(function.name);
        if (other && this->code(other->library, other->digest))
            return error_of("ERR Function " + function.name + " already exists");
        wire::Writer record;
        record.bytes(library.name).bytes(library.digest).u8(function.flags);
        records_.put(key(kFunction, lower_case(function.name)), record.take());
    }
    library.bytes = code.size() + encode_library(library).size() +
                    library.functions.size() * kRecordsOfOneBytes;
    records_.put(key(kText, library.name), text_record(code));
    records_.put(key(kEntry, library.name), encode_library(library));
    return std::nullopt;
}

std::optional<Reply> Libraries::check_size() const {
    const std::vector<Library> libraries = all();
    uint64_t bytes = 0;
    for (const Library& library : libraries)
        bytes += library.bytes;
    if (libraries.size() <= kLibrariesMax && bytes <= kLibrariesBytesMax) return std::nullopt;
    return Reply::error(
        "ERR there would be more than 1000 libraries, or more than 15728640 bytes of them "
        "(libraries-max, libraries-bytes-max); delete some with FUNCTION DELETE");
}

void Libraries::remove(const Library& library) {
    for (const lua::Function& function : library.functions)
        if (const auto found = find_function(function.name);
            found && found->library == library.name)
            records_.remove(key(kFunction, lower_case(function.name)));
    records_.remove(key(kText, library.name));
    records_.remove(key(kEntry, library.name));
}

void Libraries::flush() { remove_all(records_, keyspace_, start_of(scope_, kOfLibraries)); }

}  // namespace asterias::kv
