// proto/records/codec.h: the four ways in which Kafka's clients compress the records of a batch.
// Threading: pure functions.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

#include "base/bytes.h"
#include "base/result.h"

namespace asterias::records {

// The numbers are those in the attributes of a batch.
enum class Codec : uint8_t { None, Gzip, Snappy, Lz4, Zstd };
inline constexpr std::string_view kCodecNames[] = {"none", "gzip", "snappy", "lz4", "zstd"};

// `level` is as in Kafka's settings, such as compression.gzip.level. Snappy has no levels.
Bytes compress(Codec codec, const Bytes& plain, std::optional<int32_t> level = {});
// Errors: Corrupt; Limit as soon as the result would exceed `bytes_max`.
Result<Bytes> decompress(Codec codec, const Bytes& packed, size_t bytes_max);

// Refuses the options of a codec that our libraries can read, but a usual consumer cannot.
// Errors: InvalidArgument.
Result<> check_framing(Codec codec, std::string_view packed);
// Kafka before 0.10 computed the checksum of an LZ4 header wrongly. This returns a corrected copy.
Bytes with_lz4_header_checksum(const Bytes& packed);

}  // namespace asterias::records
