// facet/script/script_store.h: the stored scripts and libraries, as records of Space::Scripts
// (docs/internals/formats/record.md). Flushes, eviction and quotas do not know that space;
// snapshots and backups carry it. A record that cannot be decoded fails a CHECK.
// Threading: the thread of an evaluation.
#pragma once

#include "core/store/run.h"
#include "facet/lua/interpreter.h"

namespace asterias::kv {

class Scripts {
public:
    // `records` outlives this. `scope` is as script_scope() returns it.
    Scripts(Layer& records, KeyspaceId keyspace, uint16_t scope = 0)
        : records_(records), keyspace_(keyspace), scope_(scope) {}

    // The flags of the script; nullopt if it is not stored.
    std::optional<uint8_t> find(std::string_view digest) const;
    std::optional<Bytes> text(std::string_view digest) const;

    // A loaded script stays until a flush. One that was only run makes room for later ones.
    enum class Stay : uint8_t { Run, Loaded };
    // False if there is no room.
    bool store(std::string_view digest, const Bytes& text, uint8_t flags, Stay stay);
    void flush();
    // Returns the size that counts against stored-scripts-bytes-max.
    uint64_t used_bytes() const;

private:
    struct Entry;
    Bytes key(char kind, std::string_view name) const;
    std::optional<Entry> entry(std::string_view digest) const;
    // Returns the bytes that are freed.
    uint64_t free_slot(const Bytes& slot);

    Layer& records_;
    const KeyspaceId keyspace_;
    const uint16_t scope_;
};
inline constexpr std::string_view kNoRoomForScript =
    "ERR the stored scripts would exceed 268435456 bytes (stored-scripts-bytes-max); "
    "run SCRIPT FLUSH";

struct Library {
    std::string name, digest;
    uint64_t bytes = 0;  // of its code, and of what describes its functions
    std::vector<lua::Function> functions;
};

class Libraries {
public:
    Libraries(Layer& records, KeyspaceId keyspace, uint16_t scope = 0)
        : records_(records), keyspace_(keyspace), scope_(scope) {}

    struct Found {
        std::string library, digest;
        uint8_t flags;
    };
    // Names of functions are compared in lower case.
    std::optional<Found> find_function(std::string_view name) const;
    std::optional<Library> find(std::string_view name) const;
    std::vector<Library> all() const;  // by name
    std::optional<Bytes> code(std::string_view library, std::string_view digest) const;

    // Requires: no library has its name. Returns the error if another one has one of its functions.
    std::optional<Reply> add(Library library, const Bytes& code);
    // The error if the libraries exceed their limits.
    std::optional<Reply> check_size() const;
    void remove(const Library& library);
    void flush();

private:
    Bytes key(char kind, std::string_view name) const;

    Layer& records_;
    const KeyspaceId keyspace_;
    const uint16_t scope_;
};

// Returns the name of a library in an interpreter. A library has variables, so two applications
// must not share it even if they have the same code.
inline std::string instance_of(const std::string& digest, uint16_t scope) {
    return scope == 0 ? digest : digest + std::to_string(scope);
}

// Takes the key of an item of Space::Scripts. If that belongs to the libraries of the scope,
// returns the key that it would have among the shared libraries.
std::optional<std::string_view> as_shared_library(std::string_view key, uint16_t scope);

// For a command about stored scripts in a transaction on keys of another keyspace.
inline constexpr std::string_view kStoredElsewhere =
    "CROSSKEYSPACE scripts and functions are stored in the keyspace default; send SCRIPT and "
    "FUNCTION outside this transaction";

}  // namespace asterias::kv
