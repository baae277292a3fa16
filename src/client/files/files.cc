#include "client/files/files.h"

#include <algorithm>
#include <map>
#include <openssl/evp.h>
#include <ranges>
#include <sys/stat.h>

#include "base/ascii.h"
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

constexpr uint64_t kUsualPartBytes = 8 << 20, kUploadPartsMost = 10'000;

// A file that may have appeared is not reported as missing.
Error with_doubt(Error error) {
    if (error.code == Errc::Timeout) error.context += "; the file may or may not have been stored";
    return error;
}

// Reads a reply that describes a file.
FileInfo file_info_in(const resp::Value& reply) {
    return {text_in(reply, "path"), static_cast<uint64_t>(part_of(reply, "bytes").integer),
            part_of(reply, "modified_ms").integer, text_in(reply, "etag"),
            text_in(reply, "version")};
}

Result<FileInfo> put_whole(FileClient& client, const std::string& path, std::string content,
                           const PutOptions& options) {
    const std::string etag = to_hex(TRY(md5_of(content)));
    RespClient::Command command{"FILE.PUT", path, "", "ETAG", etag};
    command[2] = std::move(content);
    if (!options.type.empty()) command.insert(command.end(), {"TYPE", options.type});
    if (options.if_absent) command.emplace_back("NX");
    const auto reply = client.ask(std::move(command));
    if (reply) return file_info_in(*reply);
    if (reply.error().code == Errc::AlreadyExists && client.link().was_repeated())
        if (auto found = client.info(path); found && found->etag == etag) return found;
    return std::unexpected(with_doubt(reply.error()));
}

class PartedPut {
public:
    PartedPut(FileClient& client, const std::string& path, const PutOptions& options)
        : client_(client), path_(path), options_(options) {}

    Result<> add(std::string part);
    Result<PutResult> complete();

private:
    Result<> begin(const std::string& first_tag);
    Result<> find_unfinished(const std::string& first_tag);

    FileClient& client_;
    const std::string& path_;
    const PutOptions& options_;
    std::string id_;
    std::map<int64_t, std::string> stored_;  // the tags of an earlier run, by number
    std::string tags_, digests_;
    uint64_t parts_ = 0, bytes_ = 0, resumed_bytes_ = 0;
};

// Only an upload that begins like the source is taken over.
Result<> PartedPut::find_unfinished(const std::string& first_tag) {
    const resp::Value page = TRY(client_.ask({"FILE.UPLOADS", path_}));
    for (const resp::Value& upload : page.items | std::views::reverse) {
        if (text_in(upload, "path") != path_ || text_in(upload, "type") != options_.type ||
            !part_of(upload, "owner").is_null())
            continue;
        const auto parts = client_.ask({"FILE.PARTS", path_, text_in(upload, "upload")});
        if (!parts || parts->items.empty() || text_in(parts->items[0], "etag") != first_tag)
            continue;
        for (const resp::Value& part : parts->items)
            stored_[part_of(part, "number").integer] = text_in(part, "etag");
        id_ = text_in(upload, "upload");
        break;
    }
    return {};
}

// A user who may only write cannot look for uploads or files, so those errors are left to the rest.
Result<> PartedPut::begin(const std::string& first_tag) {
    if (options_.if_absent && client_.info(path_))
        return fail(Errc::AlreadyExists, shown(path_) + ": the file exists already");
    if (options_.resumes) std::ignore = find_unfinished(first_tag);
    if (!id_.empty()) return {};
    RespClient::Command command{"FILE.BEGIN", path_};
    if (!options_.type.empty()) command.insert(command.end(), {"TYPE", options_.type});
    id_ = TRY(client_.ask(std::move(command))).text.str();
    return {};
}

Result<> PartedPut::add(std::string part) {
    const std::string digest = TRY(md5_of(part)), tag = to_hex(digest);
    if (parts_ == 0) TRY(begin(tag));
    if (++parts_ > kUploadPartsMost)
        return fail(Errc::Limit, shown(path_) +
                                     ": a file has at most 10000 parts "
                                     "(file-parts-max); give a larger --part-size");
    digests_ += digest;
    tags_ += (tags_.empty() ? "" : ",") + tag;
    bytes_ += part.size();
    if (stored_[static_cast<int64_t>(parts_)] == tag) {
        resumed_bytes_ += part.size();
    } else {
        RespClient::Command command{"FILE.PART", path_,  id_, std::to_string(parts_),
                                    "",          "ETAG", tag};
        command[4] = std::move(part);
        TRY(client_.ask(std::move(command)));
    }
    return options_.progress ? options_.progress(bytes_) : Result<>();
}

Result<PutResult> PartedPut::complete() {
    const std::string etag = to_hex(TRY(md5_of(digests_))) + "-" + std::to_string(parts_);
    RespClient::Command command{"FILE.COMPLETE", path_, id_, tags_, "ETAG", etag};
    if (options_.if_absent) command.emplace_back("NX");
    const auto reply = client_.ask(std::move(command));
    if (reply && text_in(*reply, "etag") == etag)
        return PutResult{file_info_in(*reply), resumed_bytes_};
    if (reply || reply.error().code == Errc::InvalidArgument)
        return fail(Errc::Conflict,
                    shown(path_) +
                        ": another client has continued this upload with other bytes; "
                        "run the command again");
    return std::unexpected(with_doubt(reply.error()));
}

uint64_t part_bytes_for(int descriptor) {
    struct stat status = {};
    const uint64_t size = ::fstat(descriptor, &status) == 0 ? status.st_size : 0;
    constexpr uint64_t kStep = 1 << 20;
    return std::max(kUsualPartBytes, (size / kUploadPartsMost / kStep + 1) * kStep);
}

// The buffer grows with the bytes, since most files are far smaller than a part.
Result<std::string> read_part(const LocalFile& source, size_t bytes) {
    std::string part;
    for (size_t room = std::min<size_t>(bytes, 64 << 10);; room = std::min(bytes, room * 16)) {
        const size_t had = part.size();
        part.resize(room);
        part.resize(had + TRY(source.read(std::span(part).subspan(had))));
        if (part.size() < room || room == bytes) return part;
    }
}

}  // namespace

Result<std::string> md5_of(std::string_view bytes) {
    std::string digest(16, '\0');
    if (EVP_Digest(bytes.data(), bytes.size(), reinterpret_cast<unsigned char*>(digest.data()),
                   nullptr, EVP_md5(), nullptr) == 1)
        return digest;
    return fail(Errc::Unsupported, "the OpenSSL of this system has no MD5, which ETags need");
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

// FileClient::put(). A source of more than one part goes as an upload in parts, each tagged with
// its MD5. The completion names all tags, so the file is the source even if another client has
// written into the same upload.

Result<PutResult> FileClient::put(const std::string& path, int descriptor,
                                  const PutOptions& options) {
    const LocalFile source = TRY(LocalFile::copy_of(descriptor, "the source of " + path));
    const size_t part_bytes = options.part_bytes ? options.part_bytes : part_bytes_for(descriptor);
    if (TRY(source.size()) > part_bytes * kUploadPartsMost)
        return fail(Errc::InvalidArgument, shown(path) +
                                               ": a file has at most 10000 parts "
                                               "(file-parts-max); give a larger --part-size");
    std::string part = TRY(read_part(source, part_bytes));
    if (part.size() < part_bytes)
        return PutResult{TRY(put_whole(*this, path, std::move(part), options))};
    PartedPut upload(*this, path, options);
    while (!part.empty()) {
        const bool is_last = part.size() < part_bytes;
        TRY(upload.add(std::exchange(part, {})));
        if (!is_last) part = TRY(read_part(source, part_bytes));
    }
    return upload.complete();
}

Result<FileInfo> FileClient::put_text(const std::string& path, const std::string& content) {
    return put_whole(*this, path, content, {});
}

}  // namespace asterias::app
