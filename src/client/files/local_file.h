// client/files/local_file.h: a file of this machine, with errors that name it.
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
    // For reading.
    static Result<LocalFile> open(const std::string& path);
    // For reading and writing. What the file has already stays.
    static Result<LocalFile> create(const std::string& path);
    // A file without a name, which is gone when it is closed.
    static Result<LocalFile> temporary(const std::string& folder);
    // The descriptor stays open, and shares its position with the result.
    static Result<LocalFile> copy_of(int descriptor, std::string name);

    bool is_open() const { return fd_.valid(); }
    int descriptor() const { return fd_.get(); }
    Result<uint64_t> size() const;
    // Fills `into` unless the file ends first, and returns the number of bytes.
    Result<size_t> read(std::span<char> into, std::optional<uint64_t> offset = {}) const;
    // Returns the bytes that are there now, or 0 at the end.
    Result<size_t> read_some(std::span<char> into, std::optional<uint64_t> offset = {}) const;
    Result<> write(std::string_view bytes);
    Result<> seek(uint64_t offset);
    Result<> sync();

private:
    static Result<LocalFile> of(int descriptor, std::string name, const char* action);

    runtime::Fd fd_;
    std::string name_;
};

// The error for errno, such as "cannot read NAME: Permission denied". Its code is Io.
std::unexpected<Error> local_error(const char* action, const std::string& name);
// The paths of the regular files below a folder, relative to it and sorted. Links are followed,
// and one that leads nowhere or in a circle is an error. `skips` receives the name of each entry.
Result<std::vector<std::string>> files_below(
    const std::string& folder, const std::function<bool(std::string_view)>& skips = {});

}  // namespace asterias::app
