#include "service/fragment/aside.h"

#include "base/ascii.h"
#include "port/co_try.h"

namespace asterias::fragment {
namespace {

// A batch takes fragments for this many seconds. So a look-up tries about five batches.
uint64_t period_for(Duration keep) { return std::max<uint64_t>(keep / seconds(4), 1); }

}  // namespace

uint64_t Aside::wall_seconds() const { return std::max<int64_t>(clock_.wall().millis(), 0) / 1000; }

port::Task<Result<>> Aside::open() {
    batches_.clear();
    const auto entries = co_await volume_.list(top_);
    if (!entries && entries.error().code == Errc::NotFound) co_return Result<>();
    for (const std::string& entry : CO_TRY(entries)) {
        const auto number = to_number(entry);
        if (!number || std::to_string(*number) != entry) continue;
        const auto folders = CO_TRY(co_await volume_.list(path_of(*number)));
        Batch& batch = batches_[*number] = {clock_.now()};
        for (const std::string& name : folders)
            if (const auto folder = Folder::named(name)) batch.folders[*folder];
    }
    co_return Result<>();
}

port::Task<Result<>> Aside::put(std::string from, std::vector<Name> names, Duration keep) {
    const Folder folder = names.front().folder();
    uint64_t number = wall_seconds();
    if (const auto later = batches_.upper_bound(number);
        later != batches_.begin() && number < std::prev(later)->first + period_for(keep))
        number = std::prev(later)->first;
    std::vector<std::string> files;
    uint64_t bytes = 0;
    for (const Name& name : names) {
        files.push_back(name.file());
        bytes += name.bytes;
    }
    from += "/" + folder.text();
    const bool is_known = batches_.contains(number) && batches_[number].folders.contains(folder);
    // tend() or an operator may have deleted the folder.
    if (!is_known || !co_await volume_.move(from, files, path_of(number, folder))) {
        if (!co_await volume_.make_folder(path_of(number, folder))) {
            CO_TRY(co_await volume_.make_folder(top_));
            CO_TRY(co_await volume_.make_folder(path_of(number)));
            CO_TRY(co_await volume_.make_folder(path_of(number, folder)));
        }
        batches_[number].touched = clock_.now();
        batches_[number].folders.try_emplace(folder, 0);
        CO_TRY(co_await volume_.move(from, files, path_of(number, folder)));
    }
    batches_[number].touched = clock_.now();
    if (auto& sum = batches_[number].folders[folder]) *sum += bytes;
    co_return Result<>();
}

port::Task<std::optional<Bytes>> Aside::load(Name name) {
    std::vector<std::string> paths;
    for (const auto& [number, batch] : batches_)
        if (batch.folders.contains(name.folder()))
            paths.push_back(path_of(number) + "/" + name.path());
    for (const std::string& path : paths) {
        auto content = co_await volume_.load(path, std::min(name.bytes, chunk::kStoredBytesMost));
        if (content && name.matches(*content)) co_return std::move(*content);
    }
    co_return std::nullopt;
}

// The wall clock carries the age over restarts, but a jump of it must not end the delay at once.
bool Aside::is_expired(uint64_t number, Duration keep) const {
    const Duration untouched = clock_.now() - batches_.at(number).touched;
    const uint64_t end = number + period_for(keep) + keep / seconds(1);
    return untouched >= keep || (wall_seconds() >= end && untouched >= keep / 24);
}

port::Task<Result<bool>> Aside::tend(Duration keep, bool needs_room) {
    for (const auto& [number, batch] : batches_)
        if (needs_room || is_expired(number, keep)) {
            CO_TRY(co_await purge(number));
            co_return true;
        }
    for (const auto& [number, batch] : batches_)
        for (const auto& [folder, bytes] : batch.folders)
            if (!bytes) {
                CO_TRY(co_await measure(number, folder));
                co_return true;
            }
    co_return false;
}

// A folder that put() has filled again meanwhile is not empty, and stays for the next call.
port::Task<Result<>> Aside::purge(uint64_t number) {
    std::string path = path_of(number);
    if (auto& folders = batches_.at(number).folders; folders.empty()) {
        batches_.erase(number);
    } else {
        const Folder folder = folders.extract(folders.begin()).key();
        path = path_of(number, folder);
        auto files = co_await volume_.list(path);
        if (!files && files.error().code == Errc::NotFound) co_return Result<>();
        for (size_t i = 0; files && i < files->size(); ++i)
            (*files)[i].insert(0, path + "/");
        Result<> removed = files ? Result<>() : std::unexpected(files.error());
        if (files) removed = co_await volume_.remove(std::move(*files));
        if (!removed) batches_[number].folders[folder];
        CO_TRY(removed);
    }
    std::ignore = co_await volume_.remove(std::vector(1, path));
    co_return Result<>();
}

port::Task<Result<>> Aside::measure(uint64_t number, Folder folder) {
    const auto files = co_await volume_.list(path_of(number, folder));
    if (!files && files.error().code != Errc::NotFound) co_return std::unexpected(files.error());
    uint64_t bytes = 0;
    for (const std::string& file : files.value_or(std::vector<std::string>()))
        bytes += Name::of_file(folder, file, {}).value_or(Name()).bytes;
    batches_[number].folders[folder] = bytes;
    co_return Result<>();
}

uint64_t Aside::bytes() const {
    uint64_t sum = 0;
    for (const auto& [number, batch] : batches_)
        for (const auto& [folder, bytes] : batch.folders)
            sum += bytes.value_or(0);
    return sum;
}

}  // namespace asterias::fragment
