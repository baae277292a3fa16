#include "wire/rdb/format.h"

#include "base/hash.h"

namespace asterias::rdb {

uint64_t crc64(std::string_view bytes, uint64_t crc) {
    return reflected_crc64<0x95ac9329ac4bc9b5>(bytes, crc);
}

}  // namespace asterias::rdb
