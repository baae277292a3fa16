// facet/file/records.h: the records of the keyspace @files (docs/internals/formats/files.md).
#pragma once

#include "base/big_endian.h"
#include "facet/file/chores.h"

namespace asterias::file {

enum class Table : char {
    Arrival = 'a',     // by outbox ID and number
    Bucket = 'b',      // by name
    Documents = 'd',   // by bucket ID
    Garbage = 'g',     // by number
    Held = 'h',        // by blob
    UploadName = 'i',  // by bucket ID, key and upload ID
    Manifest = 'm',    // by version
    Name = 'n',        // by bucket, '/' and key
    Open = 'o',        // by blob
    Part = 'p',        // by upload ID and part number
    Outbox = 'q',      // by queue
    Striping = 's',    // a single record
    Upload = 'u',      // by upload ID
};
using kv::key_of;

// Returns the number at the end of a key.
inline uint64_t last_number(std::string_view key) { return from_big_endian(key); }
inline std::string key_of(const Path& path) {
    return key_of(Table::Name, path.bucket, "/", path.key);
}
// A lease's ID is the key of its subject: an open blob, a deleted object's manifest or a multipart
// upload. The lease of a removed bucket has the bucket's key prefix in Table::UploadName as its ID.

struct Head {
    Totals totals{};
    uint64_t last_id = 0;
    // Searches for open blobs and for garbage start at these numbers, to skip deleted records.
    uint64_t open_from = 0, garbage_from = 0;
    WIRE_FIELDS(totals, last_id, open_from, garbage_from)
};

struct StoredBucket {
    uint64_t id = 0;
    Bucket shown{};
    uint64_t stamp = 0;  // repeats Settings::stamp, so that a Premise costs no further read
    WIRE_FIELDS(id, shown, stamp)
};

// A listing and a rename touch only this record of an object.
struct Name {
    bool has_blobs = false;
    Entry entry{};  // its key is left empty
    WIRE_FIELDS(has_blobs, entry)
};

struct Open {
    uint64_t era = 0;
    WIRE_FIELDS(era)
};

struct Held {
    uint64_t holders = 1;  // counts the manifests and parts that refer to the blob
    int64_t committed_ms = 0;
    WIRE_FIELDS(holders, committed_ms)
};

struct StoredUpload {
    uint64_t bucket_id = 0;
    Multipart shown{};
    WIRE_FIELDS(bucket_id, shown)
};

struct Arrival {
    int64_t since_ms = 0;
    Bytes message{};
    WIRE_FIELDS(since_ms, message)
};

}  // namespace asterias::file
