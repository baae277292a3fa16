// proto/records/batch.h: Kafka's record batches of format 2, which are what a partition stores.
// 1. A batch is a header of 61 bytes followed by its records, which may be compressed.
// 2. The checksum excludes the base offset, so assigning offsets needs no new checksum.
// 3. No function allocates more than kInflatedBytesMax, whatever the bytes claim.
// Threading: pure functions.
// Reference: "Message Format" in the documentation of Apache Kafka.
#pragma once

#include <functional>
#include <optional>
#include <span>
#include <tuple>
#include <vector>

#include "base/bytes.h"
#include "base/result.h"
#include "proto/records/codec.h"
#include "proto/records/limits.def"

namespace asterias::records {

inline constexpr size_t kHeadBytes = 61;

struct Producer {
    int64_t id = -1;  // negative if the batch has no sequence numbers
    int16_t epoch = -1;
    bool operator==(const Producer&) const = default;
    auto fields(this auto& self) { return std::tie(self.id, self.epoch); }
};

struct Head {
    int64_t base_offset = 0;
    size_t bytes = 0;  // the size of the whole batch
    Codec codec = Codec::None;
    bool has_append_time = false;  // if set, max_timestamp is the time of every record
    bool is_transactional = false;
    bool is_control = false;  // the batch is the marker that ends a transaction
    int32_t last_offset_delta = 0;
    int64_t base_timestamp = 0, max_timestamp = 0;
    Producer producer{};
    int32_t base_sequence = -1;
    int32_t count = 0;  // after compaction, it may be less than last_offset_delta + 1

    int64_t last_offset() const { return base_offset + last_offset_delta; }
};

struct Header {
    Bytes name{};
    std::optional<Bytes> value{};
    bool operator==(const Header&) const = default;
};

struct Record {
    int64_t offset = 0;
    int64_t timestamp = 0;  // milliseconds since 1970, or -1 for none
    std::optional<Bytes> key{}, value{};
    std::vector<Header> headers{};
    bool operator==(const Record&) const = default;
};

// Reads the header of the first batch in `bytes`, without verifying the checksum.
// Errors: Corrupt if the batch is incomplete; Unsupported for another format or an unknown codec.
Result<Head> read_head(std::string_view bytes);
// Splits `bytes` into slices of one batch each, and ignores an incomplete batch at the end.
std::vector<Bytes> split(const Bytes& bytes);

// A batch that validate() has accepted or build() has made.
struct Valid {
    Bytes bytes{};
    bool has_keyless = false;   // at least one record has no key
    size_t inflated_bytes = 0;  // uncompressed size of the records, a measure of validation cost
};
// Validates the data that a producer has sent for one partition. If the header's max timestamp does
// not match the records, the result is a corrected copy.
// Errors, with Kafka's error for each:
//   Corrupt          a checksum, a length or the compression is wrong (CORRUPT_MESSAGE)
//   Limit            it is too large, before or after decompression (MESSAGE_TOO_LARGE)
//   Unsupported      another format, or an unknown codec (UNSUPPORTED_FOR_MESSAGE_FORMAT)
//   InvalidArgument  it is not one batch of a producer with consecutive records (INVALID_RECORD)
Result<Valid> validate(const Bytes& bytes);

// Calls `visit` with each record of one batch, until it returns false. Keys and values are slices
// of the batch or of its decompressed records. Errors: as for validate().
Result<> for_each_record(const Bytes& batch, const std::function<bool(const Record&)>& visit);
// Returns all records of one batch. Errors: as for validate().
Result<std::vector<Record>> read_records(const Bytes& batch);

struct BuildOptions {
    Codec codec = Codec::None;
    Producer producer{};
    int32_t base_sequence = -1;
    bool is_transactional = false;
};
// Requires: `records` is not empty. Their offsets are ignored, and the batch numbers them from 0.
// build() does not enforce the size limits above. Use validate() to check them.
Valid build(std::span<const Record> records, const BuildOptions& options = {});

// Builds the control batch that ends a transaction.
Bytes build_marker(Producer producer, bool commits, int64_t timestamp);
// Returns the batch with only the records that `keeps` accepts, or empty bytes if none is left.
// Offsets, timestamps and the header's offset range are preserved. Errors: as for validate().
Result<Bytes> filter(const Bytes& batch, const std::function<bool(const Record&)>& keeps);
// Returns a copy stamped with the log append time. Requires: read_head() accepts the batch.
Bytes with_append_time(const Bytes& batch, int64_t timestamp);
// Appends the batch with this base offset and leader epoch 0. Requires: read_head() accepts it.
void append_at(BytesBuilder& out, std::string_view batch, int64_t base_offset);

// Builds a batch whose records keep their offsets, which may have gaps between them. Requires:
// `records` is not empty, and their offsets rise and span less than INT32_MAX.
Bytes build_copy(std::span<const Record> records, Codec codec);
// Validates a batch of build_copy(), which may have an append time. Returns the uncompressed size
// of its records. Errors: as for validate().
Result<size_t> validate_copy(const Bytes& batch);

}  // namespace asterias::records
