// client/files/local_file.h: a local file whose errors include its name.
// Threading: one thread, but any thread may read at an offset.
#pragma once

#include <functional>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "base/result.h"
#include "runtime/epoll/system.h"

namespace asterias::app {

class LocalFile {
public:
    static Result<LocalFile> open(const std::string& path);
    // Opens or creates the file for reading and writing, without truncating it.
    static Result<LocalFile> create(const std::string& path);
    // Creates an unnamed file, which is deleted when it is closed.
    static Result<LocalFile> temporary(const std::string& folder);
    // Duplicates `descriptor`, which stays open and shares its file position with the result.
    static Result<LocalFile> copy_of(int descriptor, std::string name);

    bool is_open() const { return fd_.valid(); }
    int descriptor() const { return fd_.get(); }
    Result<uint64_t> size() const;
    // Fills `into` unless the file ends first, and returns the number of bytes.
    Result<size_t> read(std::span<char> into, std::optional<uint64_t> offset = {}) const;
    // Reads the bytes that are available, and returns their number, or 0 at the end of the file.
    Result<size_t> read_some(std::span<char> into, std::optional<uint64_t> offset = {}) const;
    Result<> write(std::string_view bytes);
    Result<> seek(uint64_t offset);
    Result<> sync();

private:
    static Result<LocalFile> of(int descriptor, std::string name, const char* action);

    runtime::Fd fd_;
    std::string name_;
};

// Returns an Io error for errno, such as "cannot read NAME: Permission denied".
std::unexpected<Error> local_error(const char* action, const std::string& name);
// Returns the sorted relative paths of the regular files below a folder. Follows symbolic links,
// and fails on a dangling or circular link. `skips` receives the name of each entry.
Result<std::vector<std::string>> files_below(
    const std::string& folder, const std::function<bool(std::string_view)>& skips = {});

}  // namespace asterias::app
