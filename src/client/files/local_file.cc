#include "client/files/local_file.h"

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <fcntl.h>
#include <filesystem>
#include <sys/stat.h>
#include <unistd.h>

#include "client/console/text.h"

namespace asterias::app {

std::unexpected<Error> local_error(const char* action, const std::string& name) {
    const char* const reason = std::strerror(errno);
    return fail(Errc::Io, action + (" " + shown(name)) + ": " + reason);
}

Result<LocalFile> LocalFile::of(int descriptor, std::string name, const char* action) {
    if (descriptor < 0) return local_error(action, name);
    LocalFile file;
    file.fd_ = runtime::Fd(descriptor);
    file.name_ = std::move(name);
    return file;
}

Result<LocalFile> LocalFile::open(const std::string& path) {
    return of(::open(path.c_str(), O_RDONLY | O_CLOEXEC), path, "cannot read");
}

Result<LocalFile> LocalFile::create(const std::string& path) {
    return of(::open(path.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0666), path, "cannot write");
}

Result<LocalFile> LocalFile::temporary(const std::string& folder) {
    std::string path = folder + "/asterias-XXXXXX", name = "a temporary file in " + folder;
    const int descriptor = ::mkostemp(path.data(), O_CLOEXEC);
    if (descriptor >= 0) ::unlink(path.c_str());
    return of(descriptor, std::move(name), "cannot make");
}

Result<LocalFile> LocalFile::copy_of(int descriptor, std::string name) {
    return of(::fcntl(descriptor, F_DUPFD_CLOEXEC, STDERR_FILENO + 1), std::move(name),
              "cannot use");
}

Result<uint64_t> LocalFile::size() const {
    struct stat status = {};
    if (::fstat(fd_.get(), &status) != 0) return local_error("cannot read", name_);
    return static_cast<uint64_t>(status.st_size);
}

Result<size_t> LocalFile::read_some(std::span<char> into, std::optional<uint64_t> offset) const {
    for (;;) {
        const ssize_t count =
            offset ? ::pread(fd_.get(), into.data(), into.size(), static_cast<off_t>(*offset))
                   : ::read(fd_.get(), into.data(), into.size());
        if (count >= 0) return static_cast<size_t>(count);
        if (errno != EINTR) return local_error("cannot read", name_);
    }
}

Result<size_t> LocalFile::read(std::span<char> into, std::optional<uint64_t> offset) const {
    size_t filled = 0;
    while (filled < into.size()) {
        const size_t count = TRY(read_some(into.subspan(filled), offset));
        if (count == 0) break;
        filled += count;
        if (offset) *offset += count;
    }
    return filled;
}

Result<> LocalFile::write(std::string_view bytes) {
    while (!bytes.empty()) {
        const ssize_t count = ::write(fd_.get(), bytes.data(), bytes.size());
        if (count < 0 && errno != EINTR) return local_error("cannot write", name_);
        bytes.remove_prefix(static_cast<size_t>(std::max<ssize_t>(count, 0)));
    }
    return {};
}

Result<> LocalFile::seek(uint64_t offset) {
    if (::lseek(fd_.get(), static_cast<off_t>(offset), SEEK_SET) >= 0) return {};
    return local_error("cannot seek in", name_);
}

// Ignores EINVAL, which some file systems return because they cannot sync a folder.
Result<> LocalFile::sync() {
    if (::fsync(fd_.get()) == 0 || errno == EINVAL) return {};
    return local_error("cannot write", name_);
}

Result<std::vector<std::string>> files_below(const std::string& folder,
                                             const std::function<bool(std::string_view)>& skips) {
    namespace fs = std::filesystem;
    std::vector<std::string> paths;
    std::error_code error;
    for (fs::recursive_directory_iterator
             at(folder, fs::directory_options::follow_directory_symlink, error),
         end;
         !error && at != end; at.increment(error)) {
        if (skips && skips(at->path().filename().native())) {
            at.disable_recursion_pending();
            continue;
        }
        if (fs::is_regular_file(at->status(error)))
            paths.push_back(at->path().lexically_relative(folder));
        if (error)
            return fail(Errc::Io, "cannot read " + cut(shown(at->path().native()), 200) + ": " +
                                      error.message());
    }
    if (error) return fail(Errc::Io, "cannot list " + shown(folder) + ": " + error.message());
    std::ranges::sort(paths);
    return paths;
}

}  // namespace asterias::app
