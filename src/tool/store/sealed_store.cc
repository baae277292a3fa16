#include "tool/store/sealed_store.h"

#include <algorithm>
#include <cctype>

#include "wire/reader.h"
#include "wire/writer.h"

namespace asterias::app {
namespace {

// The header of a directory is read before every change, because that costs nearly nothing.
constexpr Duration kRemoteHeaderTime = seconds(30);
constexpr size_t kNameBytesMost = 511;

// Names also come from files of the store, which may be forged if it is not encrypted.
Result<> check_file_name(std::string_view name) {
    const auto is_plain = [](unsigned char c) {
        return std::isalnum(c) || std::string_view("-_./").contains(static_cast<char>(c));
    };
    if (!name.empty() && name.size() <= kNameBytesMost && !name.starts_with('/') &&
        !name.contains("..") && std::ranges::all_of(name, is_plain))
        return {};
    return fail(Errc::Corrupt, "a file of the backups has an invalid name");
}

}  // namespace

std::unexpected<Error> SealedStore::about(const std::string& name, Error error) {
    const std::lock_guard lock(mutex_);
    header_due_ = {};
    if (error.code == Errc::InvalidArgument) error.code = Errc::Io;
    const std::string& target = parts_.target;
    if (!error.context.contains(target))
        error.context = target + (target.ends_with('/') ? "" : "/") + name + ": " + error.context;
    if (error.code == Errc::Io && !parts_.warning.empty())
        error.context += ". Note that " + parts_.warning;
    return std::unexpected(std::move(error));
}

Result<> SealedStore::check_header() {
    const auto stored = parts_.files->has_content(kStoreHeader, parts_.header);
    if (!stored && stored.error().code != Errc::NotFound)
        return about(kStoreHeader, stored.error());
    if (!stored)
        return about(kStoreHeader, {Errc::Io,
                                    "it is missing, so the store is not mounted, is "
                                    "failing, was deleted, or is not shared by all nodes"});
    if (!*stored)
        return about(kStoreHeader, {Errc::Io,
                                    "it was replaced. Put your copy of it back, or run "
                                    "asterias backup schedule with a new store"});
    const std::lock_guard lock(mutex_);
    if (is_remote(parts_.target)) header_due_ = Clock::now() + kRemoteHeaderTime;
    return {};
}

Result<> SealedStore::check_header_if_due() {
    std::unique_lock lock(mutex_);
    if (Clock::now() < header_due_) return {};
    lock.unlock();
    return check_header();
}

// An earlier attempt that still runs could tear or delete the file after this one has succeeded.
Result<> SealedStore::put(const std::string& name, const Bytes& plain) {
    TRY(check_file_name(name));
    if (plain.size() > kStoredFileBytesMost - kStoredFileBytesMost / 64)
        return fail(Errc::Limit, name + " is too large (backup-manifest-bytes-max)");
    std::unique_lock lock(mutex_);
    const bool is_only = writing_.insert(name).second;
    lock.unlock();
    if (!is_only) return about(name, {Errc::Io, "an earlier attempt to write it has not ended"});
    auto written = write(name, plain);
    lock.lock();
    writing_.erase(name);
    return written;
}

Result<> SealedStore::write(const std::string& name, const Bytes& plain) {
    TRY(check_header_if_due());
    const Bytes sealed = parts_.seal.close_quickly(wire::Writer().bytes(name).take(), plain);
    if (const auto put = parts_.files->put(name, sealed); !put) return about(name, put.error());
    const auto stored = parts_.files->has_content(name, sealed);
    if (stored && *stored) return {};
    if (!stored && stored.error().code == Errc::Closed) return about(name, stored.error());
    return about(name, {Errc::Io, "it cannot be read back: " +
                                      (stored ? "it has other bytes" : stored.error().context)});
}

Result<Bytes> SealedStore::get(const std::string& name) {
    TRY(check_file_name(name));
    auto stored = parts_.files->get(name);
    if (!stored && stored.error().code == Errc::NotFound) {
        TRY(check_header());
        stored = parts_.files->get(name);
        if (!stored && stored.error().code == Errc::NotFound)
            stored.error().context = "it is missing";
    }
    if (stored) stored = parts_.seal.open(*stored, kStoredFileBytesMost);
    if (!stored) return about(name, stored.error());
    wire::Reader in(*stored);
    if (in.text() != name)
        return about(name, {Errc::Corrupt, "it has the content of another file"});
    return in.raw(in.remaining());
}

Result<Store::Sizes> SealedStore::list(const std::string& folder) {
    TRY(check_file_name(folder));
    auto listed = parts_.files->list(folder);
    if (!listed) return about(folder, listed.error());
    if (listed->empty()) TRY(check_header());
    std::erase_if(*listed, [](const auto& file) { return !check_file_name(file.first); });
    return listed;
}

Result<> SealedStore::remove(const Store::Names& names) {
    if (names.empty()) return {};
    for (const std::string& name : names)
        TRY(check_file_name(name));
    TRY(check_header_if_due());
    if (const auto done = parts_.files->remove(names); !done) return about("", done.error());
    return {};
}

}  // namespace asterias::app
