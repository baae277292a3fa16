// tool/transfer/transfer_file.h: a regular file of an import or export, with buffered appends.
// Errors name the file: InvalidArgument if it cannot be opened, and Io later. Threading: one
// thread.
#pragma once

#include <string>

#include "runtime/epoll/system.h"
#include "wire/rdb/input.h"
#include "wire/writer.h"

namespace asterias::app {

class TransferFile {
public:
    static Result<TransferFile> to_read(const std::string& path);
    // Creates it, for its owner only, or keeps its content. No other process has it open to write.
    static Result<TransferFile> to_write(const std::string& path);
    // On the disk of `beside`, without a name.
    static Result<TransferFile> temporary(const std::string& beside);

    uint64_t size() const { return written_ + tail_.size(); }
    // Of bytes that were flushed. The file stays in place for as long as the source is used.
    rdb::Input::Source source(uint64_t from, uint64_t to) const;

    // What is written here is appended to the file by flush(), or by spill() if it is much.
    wire::Writer& tail() { return tail_; }
    Result<> spill();
    Result<> flush();
    Result<> sync();
    Result<> overwrite(uint64_t offset, std::string_view bytes);
    Result<> truncate(uint64_t size);
    // When it returns, the content and the new name are on the disk.
    Result<> rename(const std::string& path);
    void remove();
    // Makes it durable that this path was created, renamed or deleted.
    static Result<> sync_name(const std::string& path);

private:
    TransferFile(int fd, std::string path) : fd_(fd), path_(std::move(path)) {}
    static Result<TransferFile> opened(int fd, const std::string& path);
    Result<> write(uint64_t offset, std::string_view bytes);
    std::unexpected<Error> failed(const char* what) const;

    runtime::Fd fd_;
    std::string path_;
    bool has_name_ = true;
    uint64_t written_ = 0;
    wire::Writer tail_;
};

}  // namespace asterias::app
