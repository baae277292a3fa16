// service/fragment/names.h: the names of fragments on a disk, and the calls between nodes
// (docs/internals/formats/files.md). Threading: values.
#pragma once

#include "facet/chunk/stripe.h"

namespace asterias::fragment {

// The fragments of a blob lie in one folder for each group.
struct Folder {
    static constexpr uint64_t kOfGroup = 64;

    GroupId group{};
    uint64_t number = 0;

    static Folder of(GroupId group, uint64_t blob);
    static std::optional<Folder> named(std::string_view text);
    std::string text() const;
    auto operator<=>(const Folder&) const = default;
};

// Says all that is needed to find a fragment, to check it, and to ask its group about it.
struct Name {
    GroupId group{};
    chunk::ChunkAddress place{};
    chunk::Fragment fragment{};
    uint64_t bytes = 0;

    // Returns nullopt unless path() gives exactly this file in this folder.
    static std::optional<Name> of_file(Folder folder, std::string_view file, NodeId holder);
    Folder folder() const { return Folder::of(group, place.blob); }
    std::string file() const;
    std::string path() const { return folder().text() + "/" + file(); }
    bool matches(const Bytes& content) const;
    WIRE_FIELDS(group, place, fragment, bytes)
};

struct Chunk {
    GroupId group{};
    chunk::ChunkAddress place{};

    Name name_of(const chunk::Stripe& stripe, size_t position) const {
        return {group, place, stripe.fragments[position], stripe.fragment_bytes()};
    }
};

// Where a walk over all stripes has arrived.
struct Cursor {
    GroupId group{};  // 0 before the first walk
    uint64_t blob = 0, index = 0;
    bool operator==(const Cursor&) const = default;
    WIRE_FIELDS(group, blob, index)
};

inline constexpr std::string_view kCallPrefix = "fragment-";
inline constexpr std::string_view kStoreCall = "fragment-store";      // ToStore -> 1 if it is slow
inline constexpr std::string_view kLoadCall = "fragment-load";        // ToLoad -> the bytes
inline constexpr std::string_view kFindCall = "fragment-find";        // Names -> 0 or 1 for each
inline constexpr std::string_view kSweepCall = "fragment-sweep";      // Blobs -> nothing
inline constexpr std::string_view kReportCall = "fragment-report";    // ToReport -> NodeReport
inline constexpr std::string_view kStatusCall = "fragment-status";    // 1 to count anew -> Status
inline constexpr std::string_view kSpreadsCall = "fragment-spreads";  // nothing -> the spreads

// The name and the content travel as two strings, so that the sender need not copy the content.
struct ToStore {
    Name name{};
    Bytes content{};
    bool is_new = false;    // no stripe names it yet, so a crash during its write does no harm
    bool replaces = false;  // it lets the node free at least as much, so it may use the reserve

    Bytes head() const;
    static Result<ToStore> in(const Bytes& payload);
};
// A mender sends this with its question, but only once fragments are in use.
struct ToReport {
    uint64_t since = 0;     // the NodeReport::changes up to which it knows the written shapes
    uint64_t counted = 0;   // the epoch in which it has looked up all fragments of the node, or 0
    bool has_gaps = false;  // that count has missed some
    Cursor cursor{};
    WIRE_FIELDS(since, counted, has_gaps, cursor)
};
struct ToLoad {
    Name name{};
    ByteRange part{};
    bool only_checks = false;  // the node neither remembers nor rebuilds a damaged fragment
    WIRE_FIELDS(name, part.offset, part.bytes, only_checks)
};
struct Names {
    std::vector<Name> all{};
    WIRE_FIELDS(all)
};
struct Blobs {
    GroupId group{};
    std::vector<uint64_t> all{};
    WIRE_FIELDS(group, all)
};

template <typename T>
Result<T> message_in(const Bytes& payload) {
    if (auto message = members::decode<T>(payload)) return std::move(*message);
    return fail(Errc::InvalidArgument, "a message about fragments is malformed");
}

}  // namespace asterias::fragment
