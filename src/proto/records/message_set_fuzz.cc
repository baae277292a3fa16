// A message set of format 0 or 1. The checksums of its outer messages are made right, so that the
// fuzzer reaches their fields.
#include "base/big_endian.h"
#include "base/check.h"
#include "proto/records/message_set.h"

namespace {

uint32_t plain_crc32(std::string_view bytes) {
    uint32_t sum = UINT32_MAX;
    for (const char byte : bytes) {
        sum ^= static_cast<uint8_t>(byte);
        for (int bit = 0; bit < 8; ++bit)
            sum = sum >> 1 ^ (sum & 1 ? 0xEDB8'8320 : 0);
    }
    return ~sum;
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    using namespace asterias;
    std::string set(reinterpret_cast<const char*>(data), size);
    for (size_t at = 0, length = 0; at + 16 <= size; at += 12 + length) {
        length = from_big_endian(set.substr(at + 8, 4));
        set.replace(at + 12, 4, big_endian(plain_crc32(set.substr(at + 16, length - 4)), 4));
    }
    const auto valid = records::from_message_set(Bytes::copy(set));
    if (!valid) return 0;
    const Bytes again =
        records::to_message_set(valid->bytes, {.bytes_max = SIZE_MAX}).value().messages;
    if (again.size() > records::kBatchBytesMax) return 0;
    CHECK(records::read_records(records::from_message_set(again).value().bytes).value() ==
              records::read_records(valid->bytes).value(),
          "a conversion in both directions changes no record");
    return 0;
}
