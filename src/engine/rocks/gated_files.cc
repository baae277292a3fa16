#include <algorithm>

#include <rocksdb/file_system.h>

#include "engine/rocks/gated_files_internal.h"
#include "engine/rocks/rocks_internal.h"

namespace asterias::engine {
namespace {

using rocksdb::IODebugContext;
using rocksdb::IOOptions;
using rocksdb::IOStatus;

class GatedFile final : public rocksdb::FSWritableFileOwnerWrapper {
public:
    GatedFile(std::unique_ptr<rocksdb::FSWritableFile> file, port::DiskGate& gate)
        : FSWritableFileOwnerWrapper(std::move(file)), gate_(gate) {}

    using FSWritableFileOwnerWrapper::Append;
    IOStatus Append(const rocksdb::Slice& data, const IOOptions& io,
                    IODebugContext* debug) override {
        for (rocksdb::Slice left = data; !left.empty();) {
            // A piece ends with a page, or else the next piece would write that page again.
            if (size_ == passed_) piece_end_ = (size_ + gate_.piece_bytes()) / kPage * kPage;
            const size_t count = std::min(left.size(), piece_end_ - size_);
            IOStatus status = target()->Append({left.data(), count}, io, debug);
            if (!status.ok()) return status;
            left.remove_prefix(count);
            size_ += count;
            if (size_ < piece_end_) break;
            // With strict_bytes_per_sync, the second call waits for what the first has begun.
            gate_.pass(size_ - passed_, [&] {
                status = target()->RangeSync(passed_, size_ - passed_, io, debug);
                if (status.ok()) status = target()->RangeSync(passed_, size_ - passed_, io, debug);
            });
            passed_ = size_;
            if (!status.ok()) return status;
        }
        return IOStatus::OK();
    }
    // RocksDB asks for this after each MiB. The pieces have done it already.
    IOStatus RangeSync(uint64_t, uint64_t, const IOOptions&, IODebugContext*) override {
        return IOStatus::OK();
    }

private:
    static constexpr uint64_t kPage = 4096;

    port::DiskGate& gate_;
    uint64_t size_ = 0, passed_ = 0, piece_end_ = 0;
};

class GatedFs final : public rocksdb::FileSystemWrapper {
public:
    GatedFs(rocksdb::Env& base, port::DiskGate& gate)
        : FileSystemWrapper(base.GetFileSystem()), gate_(gate) {}
    const char* Name() const override { return "GatedFs"; }

    IOStatus NewWritableFile(const std::string& name, const rocksdb::FileOptions& options,
                             std::unique_ptr<rocksdb::FSWritableFile>* file,
                             IODebugContext* debug) override {
        if (!name.ends_with(".sst") && !name.ends_with(kInstallSuffix) &&
            !name.ends_with(kPackSuffix))
            return target()->NewWritableFile(name, options, file, debug);
        rocksdb::FileOptions strict = options;
        strict.strict_bytes_per_sync = true;
        IOStatus status = target()->NewWritableFile(name, strict, file, debug);
        if (status.ok()) *file = std::make_unique<GatedFile>(std::move(*file), gate_);
        return status;
    }
    IOStatus DeleteFile(const std::string& name, const IOOptions& io,
                        IODebugContext* debug) override {
        IOStatus status;
        gate_.remove(name, [&] { status = target()->DeleteFile(name, io, debug); });
        return status;
    }

private:
    port::DiskGate& gate_;
};

class GatedEnv final : public rocksdb::EnvWrapper {
public:
    GatedEnv(rocksdb::Env* base, port::DiskGate& gate) : EnvWrapper(base) {
        file_system_ = std::make_shared<GatedFs>(*base, gate);
        system_clock_ = base->GetSystemClock();
    }
};

}  // namespace

std::unique_ptr<rocksdb::Env> make_gated_env(rocksdb::Env* base, port::DiskGate& gate) {
    return std::make_unique<GatedEnv>(base, gate);
}

}  // namespace asterias::engine
