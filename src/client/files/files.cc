#include "client/files/files.h"

#include <algorithm>

#include "client/console/text.h"
#include "client/files/local_file.h"
#include "client/reply_map.h"
#include "wire/errors/kinds.h"

namespace asterias::app {
namespace {

constexpr uint64_t kReadAtOnceBytes = 8 << 20;

RespClient::Command with_version(RespClient::Command command, const std::string& version_id) {
    if (!version_id.empty()) command.insert(command.end(), {"VERSIONID", version_id});
    return command;
}

}  // namespace

FileInfo file_info_in(const resp::Value& reply) {
    return {text_in(reply, "path"), static_cast<uint64_t>(part_of(reply, "bytes").integer),
            part_of(reply, "modified_ms").integer, text_in(reply, "etag"),
            text_in(reply, "version")};
}

Result<resp::Value> FileClient::ask(RespClient::Command command) {
    const std::string path = command.size() > 1 ? command[1] : "";
    auto reply = link_.ask(std::move(command));
    if (reply || path.empty()) return reply;
    std::string& text = reply.error().context;
    if (errors::is(text, errors::NoBucket)) text += ", with asterias file bucket create";
    text = cut(shown(path), 200) + ": " + text;
    return reply;
}

Result<bool> FileClient::create_bucket(const std::string& bucket) {
    return TRY(ask({"FILE.CREATE", bucket})).integer != 0;
}

Result<FileInfo> FileClient::info(const std::string& path, const std::string& version_id) {
    FileInfo file = file_info_in(TRY(ask(with_version({"FILE.INFO", path}, version_id))));
    file.version_id = version_id;
    return file;
}

Result<> FileClient::list(const std::string& prefix, bool recursive,
                          const std::function<Result<>(const FileInfo&)>& visit) {
    std::string after;
    do {
        RespClient::Command command{"FILE.LIST", prefix, "AFTER", after};
        if (recursive) command.emplace_back("RECURSIVE");
        const resp::Value page = TRY(ask(std::move(command)));
        std::vector<FileInfo> items;
        for (const resp::Value& row : part_of(page, "files").items)
            items.push_back(file_info_in(row));
        for (const resp::Value& folder : part_of(page, "folders").items)
            items.push_back({.path = folder.text.str(), .is_folder = true});
        std::ranges::sort(items, {}, &FileInfo::path);
        for (const FileInfo& item : items)
            TRY(visit(item));
        after = text_in(page, "next");
    } while (!after.empty());
    return {};
}

Result<std::vector<UploadInfo>> FileClient::uploads(const std::string& prefix) {
    std::vector<UploadInfo> all;
    for (;;) {
        RespClient::Command command{"FILE.UPLOADS", prefix};
        if (!all.empty())
            command.insert(command.end(), {"AFTER", all.back().path, "UPLOAD", all.back().id});
        const resp::Value page = TRY(ask(std::move(command)));
        if (page.items.empty()) return all;
        for (const resp::Value& row : page.items)
            all.push_back(
                {text_in(row, "path"), text_in(row, "upload"), part_of(row, "began_ms").integer});
    }
}

Result<Bytes> FileClient::read(const FileInfo& file, uint64_t offset, uint64_t length) {
    length = std::min({length, kReadAtOnceBytes, file.size - std::min(file.size, offset)});
    if (length == 0) return Bytes();
    const resp::Value reply =
        TRY(ask(with_version({"FILE.GET", file.path, "VERSION", file.version, "OFFSET",
                              std::to_string(offset), "LENGTH", std::to_string(length)},
                             file.version_id)));
    if (reply.text.size() == length) return reply.text;
    return fail(Errc::Corrupt, shown(file.path) + ": the node has sent a range of another length");
}

Result<> FileClient::get(const FileInfo& file, uint64_t offset, int descriptor,
                         const FileProgress& progress) {
    LocalFile target = TRY(LocalFile::copy_of(descriptor, "the copy of " + file.path));
    while (offset < file.size) {
        const Bytes piece = TRY(read(file, offset, kReadAtOnceBytes));
        TRY(target.write(piece.view()));
        offset += piece.size();
        if (progress) TRY(progress(offset));
    }
    return {};
}

Result<bool> FileClient::remove(const std::string& path) {
    return TRY(ask({"FILE.DELETE", path})).integer != 0 || link_.was_repeated();
}

Result<uint64_t> FileClient::remove_all(const std::string& prefix) {
    for (uint64_t removed = 0;;) {
        const int64_t count = TRY(ask({"FILE.DELETE", prefix, "PREFIX"})).integer;
        if (count == 0) return removed;
        removed += static_cast<uint64_t>(count);
    }
}

// A renamed file keeps its version, so one file shows whether an unanswered rename took effect.
Result<> FileClient::rename(const std::string& from, const std::string& to, bool replaces) {
    RespClient::Command command{"FILE.RENAME", from, to};
    if (replaces) command.emplace_back("REPLACE");
    FileInfo witness;
    if (from.ends_with('/') && to.ends_with('/')) {
        command.emplace_back("PREFIX");
        const resp::Value page = TRY(ask({"FILE.LIST", from, "RECURSIVE", "COUNT", "1"}));
        for (const resp::Value& row : part_of(page, "files").items)
            witness = file_info_in(row);
    } else {
        witness = TRY(info(from));
    }
    const auto renamed = ask(std::move(command));
    if (renamed) return {};
    if (link_.was_repeated() && renamed.error().code != Errc::Timeout && !witness.path.empty()) {
        const auto moved = info(to + witness.path.substr(from.size()));
        if (moved && moved->version == witness.version) return {};
        if (!moved && moved.error().code != Errc::NotFound)
            return fail(Errc::Timeout, moved.error().context + "; the rename may have been done");
    }
    Error error = renamed.error();
    if (error.code == Errc::Timeout) error.context += "; the rename may have been done";
    return std::unexpected(std::move(error));
}

}  // namespace asterias::app
