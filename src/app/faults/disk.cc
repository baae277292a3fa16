#include "app/faults/disk.h"

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "port/co_try.h"
#include "port/sync.h"
#include "port/volume.h"

namespace asterias::faults {
namespace {

using port::Task;

// Applies the faults to the operations of a disk. It outlives their tasks.
struct Device {
    port::Shard& shard;
    const Plan& plan;

    Task<Result<>> slowed(Task<Result<>> sync) const {
        return plan.sync_delay == Duration::zero() ? std::move(sync) : wait_before(std::move(sync));
    }
    // Waits in steps, so that the end of the fault also ends a long wait.
    Task<Result<>> wait_before(Task<Result<>> sync) const {
        constexpr Duration kStep = milliseconds(100);
        const Instant begun = shard.clock().now();
        while (shard.clock().now() < begun + plan.sync_delay)
            co_await port::sleep(shard,
                                 std::min(kStep, begun + plan.sync_delay - shard.clock().now()));
        co_return co_await std::move(sync);
    }
    Task<Result<port::Space>> filled(Task<Result<port::Space>> look) const {
        port::Space space = CO_TRY(co_await std::move(look));
        if (plan.is_disk_full) space.available = 0;
        co_return space;
    }
};

class FaultyFile final : public port::File {
public:
    FaultyFile(const Device& device, std::unique_ptr<port::File> inner)
        : device_(device), inner_(std::move(inner)) {}

    Task<Result<>> write(uint64_t offset, std::vector<Bytes> pieces,
                         port::Durability durability) override {
        auto task = inner_->write(offset, std::move(pieces), durability);
        if (durability == port::Durability::Volatile) return task;
        return device_.slowed(std::move(task));
    }
    Task<Result<>> sync() override { return device_.slowed(inner_->sync()); }
    Task<Result<Bytes>> read(uint64_t offset, size_t count) override {
        return inner_->read(offset, count);
    }
    Task<Result<uint64_t>> size() override { return inner_->size(); }
    Task<Result<>> preallocate(uint64_t bytes) override { return inner_->preallocate(bytes); }
    Task<Result<>> reserve(uint64_t bytes) override { return inner_->reserve(bytes); }
    void mark_as_bulk() override { inner_->mark_as_bulk(); }

private:
    const Device& device_;
    const std::unique_ptr<port::File> inner_;
};

class FaultyVolume final : public port::Volume {
public:
    FaultyVolume(const Device& device, std::unique_ptr<port::Volume> inner)
        : device_(device), inner_(std::move(inner)) {}

    Task<Result<>> make_folder(std::string path) override {
        return inner_->make_folder(std::move(path));
    }
    Task<Result<>> store(std::string path, Bytes content) override {
        return device_.slowed(inner_->store(std::move(path), std::move(content)));
    }
    Task<Result<>> create(std::string path, Bytes content) override {
        return device_.slowed(inner_->create(std::move(path), std::move(content)));
    }
    Task<Result<Bytes>> load(std::string path, size_t bytes) override {
        return inner_->load(std::move(path), bytes);
    }
    Task<Result<Sizes>> find(std::vector<std::string> paths) override {
        return inner_->find(std::move(paths));
    }
    Task<Result<std::vector<std::string>>> list(std::string folder) override {
        return inner_->list(std::move(folder));
    }
    Task<Result<>> remove(std::vector<std::string> paths) override {
        return inner_->remove(std::move(paths));
    }
    Task<Result<>> move(std::string from, std::vector<std::string> files, std::string to) override {
        return inner_->move(std::move(from), std::move(files), std::move(to));
    }
    Task<Result<port::Space>> space() override { return device_.filled(inner_->space()); }
    Task<Result<port::Mount>> mount() override { return inner_->mount(); }

private:
    const Device& device_;
    const std::unique_ptr<port::Volume> inner_;
};

class FaultyDisk final : public port::Disk {
public:
    explicit FaultyDisk(Device device) : device_(device) {}

    Task<Result<std::unique_ptr<port::File>>> open(std::string path, port::OpenMode mode) override {
        auto file = CO_TRY(co_await inner().open(path, mode));
        co_return std::make_unique<FaultyFile>(device_, std::move(file));
    }
    Task<Result<>> create_directories(std::string path) override {
        return inner().create_directories(std::move(path));
    }
    Task<Result<>> remove(std::string path) override { return inner().remove(std::move(path)); }
    Task<Result<>> rename(std::string from, std::string to) override {
        return inner().rename(std::move(from), std::move(to));
    }
    Task<Result<>> sync_directory(std::string path) override {
        return inner().sync_directory(std::move(path));
    }
    Task<Result<std::vector<std::string>>> list(std::string path) override {
        return inner().list(std::move(path));
    }
    std::optional<Duration> last_sync() const override {
        return inner().last_sync().transform(
            [this](Duration real) { return real + device_.plan.sync_delay; });
    }
    Task<Result<port::Space>> space(std::string path) override {
        return device_.filled(inner().space(std::move(path)));
    }
    Result<std::unique_ptr<port::FileLock>> lock(std::string path) override {
        return inner().lock(std::move(path));
    }
    std::unique_ptr<port::Volume> volume(const port::VolumePlace& place) override {
        return std::make_unique<FaultyVolume>(device_, inner().volume(place));
    }

private:
    port::Disk& inner() const { return device_.shard.disk(); }

    const Device device_;
};

}  // namespace

std::unique_ptr<port::Disk> make_faulty_disk(port::Shard& shard, const Plan& plan) {
    return std::make_unique<FaultyDisk>(Device{shard, plan});
}

}  // namespace asterias::faults
