// A port::Volume with threads of its own. It writes past the page cache, which takes a tenth of the
// processor time, and evicts nothing.
#include "port/volume.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "runtime/epoll/disk/disk.h"
#include "runtime/epoll/priority.h"
#include "runtime/epoll/system.h"

namespace asterias::runtime {
namespace {

constexpr size_t kThreadsOfVolume = 8;  // their syncs share the commits of the file system
constexpr size_t kDirectBlock = 4096;

size_t in_whole_blocks(size_t bytes) {
    return (bytes + kDirectBlock - 1) / kDirectBlock * kDirectBlock;
}

// Returns the content and then zeros, in whole blocks at an aligned address.
Bytes aligned_copy(const Bytes& content) {
    const size_t bytes = in_whole_blocks(content.size());
    BytesBuilder buffer(bytes + kDirectBlock);
    const auto address = reinterpret_cast<uintptr_t>(buffer.data());
    const size_t skipped = in_whole_blocks(address) - address;
    buffer.extend(skipped);
    buffer.append(content.view());
    std::memset(buffer.extend(bytes - content.size()), 0, bytes - content.size());
    return buffer.take().suffix(skipped);
}

// Some file systems refuse direct writes only when the first one comes.
Result<> write_directly(const Fd& file, Bytes rest, const std::string& path) {
    bool is_direct = ::fcntl(file.get(), F_SETFL, O_DIRECT) == 0;
    while (!rest.empty()) {
        const ssize_t count = ::write(file.get(), rest.data(), rest.size());
        if (count >= 0)
            rest.remove_prefix(static_cast<size_t>(count));
        else if (errno == EINVAL && std::exchange(is_direct, false))
            ::fcntl(file.get(), F_SETFL, 0);
        else if (errno != EINTR)
            return errno_fail(errno, "write " + path);
    }
    return {};
}

bool is_on_device_of(const Fd& file, const std::string& path) {
    struct stat own{}, other{};
    return ::fstat(file.get(), &own) == 0 && ::stat(path.c_str(), &other) == 0 &&
           own.st_dev == other.st_dev;
}

Result<> sync_parent_of(const std::string& path) {
    return fsync_directory(path.substr(0, path.rfind('/')));
}

Result<> store_whole(const std::string& path, const Bytes& content, const std::string& gated,
                     port::DiskGate& gate) {
    const std::string aside = path + std::string(port::Volume::kUnfinished);
    const Fd file(::open(aside.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600));
    if (!file.valid()) return errno_fail(errno, "create " + aside);
    const Bytes blocks = aligned_copy(content);
    Result<> done;
    const auto write = [&] { done = write_directly(file, blocks, aside); };
    is_on_device_of(file, gated) ? gate.pass(blocks.size(), write) : write();
    if (done && ::fdatasync(file.get()) != 0) done = errno_fail(errno, "sync " + aside);
    if (done && ::rename(aside.c_str(), path.c_str()) != 0)
        done = errno_fail(errno, "rename " + aside);
    if (done) return sync_parent_of(path);
    ::unlink(aside.c_str());
    return done;
}

Result<Bytes> load_first(const std::string& path, size_t bytes) {
    const Fd file(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
    if (!file.valid()) return errno_fail(errno, "open " + path);
    BytesBuilder content(bytes + 1);
    uint8_t* const start = content.extend(bytes);
    size_t have = 0;
    while (have < bytes) {
        const ssize_t count = ::read(file.get(), start + have, bytes - have);
        if (count == 0) break;
        if (count < 0 && errno != EINTR) return errno_fail(errno, "read " + path);
        if (count > 0) have += static_cast<size_t>(count);
    }
    content.truncate(have);
    return content.take();
}

class EpollVolume final : public port::Volume {
public:
    EpollVolume(EpollShard& shard, Workers& workers, const port::VolumePlace& place)
        : shard_(shard), workers_(workers), root_(place.root + "/"), gated_(place.node_directory) {}

    port::Task<Result<>> make_folder(std::string path) override {
        return run_on(workers_, shard_, [whole = root_ + path]() -> Result<> {
            if (::mkdir(whole.c_str(), 0700) != 0 && errno != EEXIST)
                return errno_fail(errno, "create directory " + whole);
            return sync_parent_of(whole);
        });
    }
    port::Task<Result<>> store(std::string path, Bytes content) override {
        return run_on(workers_, shard_,
                      [whole = root_ + path, own = std::move(content), gated = gated_,
                       &gate = shard_.common().gate] {
                          prefer_throughput();
                          return store_whole(whole, own, gated, gate);
                      });
    }
    port::Task<Result<Bytes>> load(std::string path, size_t bytes) override {
        return run_on(workers_, shard_,
                      [whole = root_ + path, bytes] { return load_first(whole, bytes); });
    }
    port::Task<Result<std::vector<std::string>>> find(std::vector<std::string> paths) override {
        auto job = [root = root_, all = std::move(paths)]() -> Result<std::vector<std::string>> {
            std::vector<std::string> found;
            for (const std::string& path : all) {
                const std::string whole = root + path;
                if (::access(whole.c_str(), F_OK) == 0)
                    found.push_back(path);
                else if (errno != ENOENT)
                    return errno_fail(errno, "look for " + whole);
            }
            return found;
        };
        return run_on(workers_, shard_, std::move(job));
    }
    port::Task<Result<std::vector<std::string>>> list(std::string folder) override {
        return run_on(workers_, shard_, [whole = root_ + folder] { return list_directory(whole); });
    }
    port::Task<Result<>> remove(std::vector<std::string> paths) override {
        return run_on(workers_, shard_, [root = root_, all = std::move(paths)]() -> Result<> {
            for (const std::string& path : all)
                if (const std::string whole = root + path;
                    ::unlink(whole.c_str()) != 0 && errno != ENOENT)
                    return errno_fail(errno, "remove " + whole);
            return {};
        });
    }
    port::Task<Result<port::Space>> space() override {
        return run_on(workers_, shard_, [root = root_] { return space_of(root); });
    }

private:
    EpollShard& shard_;
    Workers& workers_;
    const std::string root_, gated_;
};

}  // namespace

std::unique_ptr<port::Volume> EpollDisk::volume(const port::VolumePlace& place) {
    Workers& workers =
        volume_workers_.try_emplace(place.root, "ast-volume", kThreadsOfVolume).first->second;
    return std::make_unique<EpollVolume>(shard_, workers, place);
}

}  // namespace asterias::runtime
