// facet/file/records.h: the elements of the collection of @files
// (docs/internals/formats/files.md).
#pragma once

#include "base/big_endian.h"
#include "facet/file/chores.h"

namespace asterias::file {

enum class Table : char {
    Arrival = 'a',     // ID of the outbox, number
    Bucket = 'b',      // name
    Garbage = 'g',     // number
    Held = 'h',        // blob
    UploadName = 'i',  // ID of the bucket, key, ID of the upload
    Manifest = 'm',    // version
    Name = 'n',        // bucket, '/', key
    Open = 'o',        // blob
    Part = 'p',        // ID of the upload, number
    Outbox = 'q',      // queue
    Upload = 'u',      // ID
};
using kv::key_of;

// The number with which a key ends.
inline uint64_t last_number(std::string_view key) { return from_big_endian(key); }
inline std::string key_of(const Path& path) {
    return key_of(Table::Name, path.bucket, "/", path.key);
}
// The ID of a lease is the key of its subject: an open blob, the manifest of a deleted object, or a
// multipart upload. That of a removed bucket is the beginning of the keys of its Table::UploadName.

struct Head {
    Totals totals{};
    uint64_t last_id = 0;
    // No open blob and no garbage lies before these, so a search passes no deleted records.
    uint64_t open_from = 0, garbage_from = 0;
    WIRE_FIELDS(totals, last_id, open_from, garbage_from)
};

struct StoredBucket {
    uint64_t id = 0;
    Bucket shown{};
    WIRE_FIELDS(id, shown)
};

// A listing and a rename touch only this record of an object.
struct Name {
    bool has_blobs = false;
    Entry entry{};  // without its key
    WIRE_FIELDS(has_blobs, entry)
};

struct Open {
    uint64_t era = 0;
    WIRE_FIELDS(era)
};

struct Held {
    uint64_t holders = 1;  // manifests and parts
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
