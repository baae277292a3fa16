// proto/records/codec.h: the four ways in which Kafka's clients compress the records of a batch.
// Threading: pure functions.
#pragma once

#include <cstdint>
#include <string_view>

#include "base/bytes.h"
#include "base/result.h"

namespace asterias::records {

// The numbers are those in the attributes of a batch.
enum class Codec : uint8_t { None, Gzip, Snappy, Lz4, Zstd };
inline constexpr std::string_view kCodecNames[] = {"none", "gzip", "snappy", "lz4", "zstd"};

Bytes compress(Codec codec, const Bytes& plain);
// Errors: Corrupt; Limit as soon as the result would exceed `bytes_max`.
Result<Bytes> decompress(Codec codec, const Bytes& packed, size_t bytes_max);

}  // namespace asterias::records
