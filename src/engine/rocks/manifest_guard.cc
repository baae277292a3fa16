#include "engine/rocks/manifest_guard.h"

#include <cstring>
#include <span>

#include <rocksdb/file_system.h>

namespace asterias::engine {
namespace {

// The format of db/log_format.h. No record crosses the end of a block.
constexpr size_t kLogBlockBytes = 32768;
constexpr size_t kLengthAt = 4, kTypeAt = 6, kRecordHeaderBytes = 7;
constexpr unsigned char kLastPlainType = 4, kUnusedType = 0x7f;

void replace_foreign_types(std::span<char> block) {
    const auto byte = [block](size_t at) -> size_t {
        return static_cast<unsigned char>(block[at]);
    };
    for (size_t at = 0; at + kRecordHeaderBytes <= block.size();) {
        if (byte(at + kTypeAt) > kLastPlainType) block[at + kTypeAt] = kUnusedType;
        at += kRecordHeaderBytes + byte(at + kLengthAt) + 256 * byte(at + kLengthAt + 1);
    }
}

class GuardedManifest final : public rocksdb::FSSequentialFileOwnerWrapper {
public:
    using FSSequentialFileOwnerWrapper::FSSequentialFileOwnerWrapper;

    // The reader of a log asks for one block at a time.
    rocksdb::IOStatus Read(size_t count, const rocksdb::IOOptions& options, rocksdb::Slice* result,
                           char* scratch, rocksdb::IODebugContext* debug) override {
        auto status = FSSequentialFileOwnerWrapper::Read(count, options, result, scratch, debug);
        if (!status.ok() || count != kLogBlockBytes) return status;
        std::memmove(scratch, result->data(), result->size());
        *result = rocksdb::Slice(scratch, result->size());
        replace_foreign_types({scratch, result->size()});
        return status;
    }
};

}  // namespace

std::unique_ptr<rocksdb::FSSequentialFile> guard_manifest(
    std::unique_ptr<rocksdb::FSSequentialFile> manifest) {
    return std::make_unique<GuardedManifest>(std::move(manifest));
}

}  // namespace asterias::engine
