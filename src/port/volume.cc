#include "port/volume.h"

#include "port/co_try.h"

namespace asterias::port {
namespace {

class PlainVolume final : public Volume {
public:
    PlainVolume(Disk& disk, std::string root) : disk_(disk), root_(std::move(root)) {}

    Task<Result<>> make_folder(std::string path) override {
        // The root is created too, because a simulated disk has no operator who would do that.
        if (path.contains('/')) CO_TRY(co_await disk_.list(parent_of(path)));
        CO_TRY(co_await disk_.create_directories(whole(path)));
        co_return co_await disk_.sync_directory(parent_of(path));
    }
    Task<Result<>> store(std::string path, Bytes content) override {
        const std::string aside = whole(path) + std::string(kUnfinished);
        std::ignore = co_await disk_.remove(aside);
        CO_TRY(co_await write(aside, std::move(content)));
        CO_TRY(co_await disk_.rename(aside, whole(path)));
        co_return co_await disk_.sync_directory(parent_of(path));
    }
    Task<Result<>> create(std::string path, Bytes content) override {
        CO_TRY(co_await write(whole(path), std::move(content)));
        co_return co_await disk_.sync_directory(parent_of(path));
    }
    Task<Result<Bytes>> load(std::string path, size_t bytes) override {
        const auto file = CO_TRY(co_await disk_.open(whole(path), OpenMode::Read));
        co_return co_await file->read(0, bytes);
    }
    Task<Result<Sizes>> find(std::vector<std::string> paths) override {
        Sizes sizes(paths.size());
        for (size_t i = 0; i < paths.size(); ++i) {
            const auto file = co_await disk_.open(whole(paths[i]), OpenMode::Read);
            if (file)
                sizes[i] = CO_TRY(co_await (*file)->size());
            else if (file.error().code != Errc::NotFound)
                co_return std::unexpected(file.error());
        }
        co_return sizes;
    }
    Task<Result<std::vector<std::string>>> list(std::string folder) override {
        return disk_.list(whole(folder));
    }
    Task<Result<>> remove(std::vector<std::string> paths) override {
        for (const std::string& path : paths) {
            const auto removed = co_await disk_.remove(whole(path));
            if (!removed && removed.error().code != Errc::NotFound) co_return removed;
        }
        co_return Result<>();
    }
    Task<Result<>> move(std::string from, std::vector<std::string> files, std::string to) override {
        for (const std::string& file : files) {
            const auto moved =
                co_await disk_.rename(whole(from) + "/" + file, whole(to) + "/" + file);
            if (!moved && moved.error().code != Errc::NotFound) co_return moved;
        }
        co_return Result<>();
    }
    Task<Result<Space>> space() override { return disk_.space(root_); }
    Task<Result<Mount>> mount() override { co_return Mount(); }

private:
    Task<Result<>> write(std::string path, Bytes content) {
        const auto file = CO_TRY(co_await disk_.open(path, OpenMode::Create));
        std::vector<Bytes> pieces{std::move(content)};
        CO_TRY(co_await file->write(0, std::move(pieces), Durability::Synced));
        co_return Result<>();
    }
    std::string whole(const std::string& path) const { return root_ + "/" + path; }
    std::string parent_of(const std::string& path) const {
        return whole(path).substr(0, whole(path).rfind('/'));
    }

    Disk& disk_;
    const std::string root_;
};

}  // namespace

std::unique_ptr<Volume> Disk::volume(const VolumePlace& place) {
    return std::make_unique<PlainVolume>(*this, place.root);
}

}  // namespace asterias::port
