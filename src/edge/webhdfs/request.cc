#include "edge/webhdfs/request.h"

#include "base/ascii.h"
#include "wire/json/writer.h"

namespace asterias::edge_webhdfs {
namespace {

struct JavaException {
    int status;
    std::string_view name;
};

JavaException exception_of(HdfsError kind) {
    switch (kind) {
        case HdfsError::Invalid:
            return {400, "java.lang.IllegalArgumentException"};
        case HdfsError::Unsupported:
            return {400, "java.lang.UnsupportedOperationException"};
        case HdfsError::NoLogin:
            return {401, "java.lang.SecurityException"};
        case HdfsError::Denied:
            return {403, "org.apache.hadoop.security.AccessControlException"};
        case HdfsError::NotFound:
            return {404, "java.io.FileNotFoundException"};
        case HdfsError::Exists:
            return {403, "org.apache.hadoop.fs.FileAlreadyExistsException"};
        case HdfsError::NotEmpty:
            return {403, "org.apache.hadoop.fs.PathIsNotEmptyDirectoryException"};
        case HdfsError::BeneathFile:
            return {403, "org.apache.hadoop.fs.ParentNotDirectoryException"};
        case HdfsError::IntoItself:
        case HdfsError::Impossible:
            return {403, "java.io.IOException"};
        case HdfsError::BehindEnd:
            return {403, "java.io.EOFException"};
        case HdfsError::Standby:
            return {503, "org.apache.hadoop.ipc.StandbyException"};
        case HdfsError::Failed:
            break;
    }
    return {500, "java.io.IOException"};
}

HdfsError trouble_of(file::Refusal why) {
    using enum file::Refusal;
    if (why == NoBucket || why == NoObject) return HdfsError::NotFound;
    if (why == Exists || why == BucketExists) return HdfsError::Exists;
    if (why == BucketNotEmpty) return HdfsError::NotEmpty;
    if (why == IntoItself) return HdfsError::IntoItself;
    if (why == BadBucketName || why == BadKey) return HdfsError::Invalid;
    if (why == NeedsCustomerKey || why == WouldStayPlain) return HdfsError::Denied;
    return why == Unavailable ? HdfsError::Standby : HdfsError::Failed;
}

}  // namespace

int Problem::status() const { return exception_of(kind).status; }

std::string Problem::json() const {
    const std::string_view name = exception_of(kind).name;
    return json::Object()
        .add("RemoteException", json::Object()
                                    .add("exception", name.substr(name.rfind('.') + 1))
                                    .add("javaClassName", name)
                                    .add("message", message))
        .text();
}

std::unexpected<Problem> problem_of(const file::Failure& failure, const HdfsPath& place) {
    return problem(trouble_of(failure.why), place.shown() + ": " + std::string(failure.sentence()));
}

Answered<HdfsPath> HdfsPath::parse(std::string_view path) {
    if (!path.empty() && !path.starts_with('/'))
        return problem(HdfsError::Invalid, "a path begins with a slash: /BUCKET/KEY");
    HdfsPath place;
    while (!path.empty()) {
        const std::string_view part = http::cut(path, "/");
        if (part == "." || part == "..")
            return problem(HdfsError::Invalid, "a path cannot have . or .. as a part");
        if (!part.empty()) place = place.child(part);
        if (place.key.size() >= file::kKeyBytesMax || place.bucket.size() >= file::kKeyBytesMax)
            return problem(HdfsError::Invalid, "the path is too long (file-key-bytes-max)");
    }
    return place;
}

HdfsPath HdfsPath::child(std::string_view last) const {
    if (bucket.empty()) return {std::string(last)};
    return {bucket, folder().key + std::string(last)};
}

HdfsPath HdfsPath::parent() const {
    return {bucket, key.contains('/') ? key.substr(0, key.rfind('/')) : ""};
}

Answered<Request> Request::parse(std::string_view path, std::string_view query) {
    const auto decoded = http::percent_decoded(path);
    const auto pairs = http::parse_query(query);
    if (!decoded || !pairs) return problem(HdfsError::Invalid, "the URL has a broken % escape");
    Request request;
    request.place = TRY(HdfsPath::parse(*decoded));
    for (const auto& [name, value] : *pairs)
        request.parameters[http::lower(name)] = value;
    request.operation = http::lower(request.text("op"));
    if (request.operation.empty())
        return problem(HdfsError::Invalid, "the parameter op is missing, as in ?op=LISTSTATUS");
    return request;
}

std::string Request::text(std::string_view name) const {
    const auto found = parameters.find(name);
    return found == parameters.end() ? "" : found->second;
}

Answered<bool> Request::flag(std::string_view name) const {
    const std::string word = http::lower(text(name));
    if (word.empty() || word == "false" || word == "true") return word == "true";
    return problem(HdfsError::Invalid, "the parameter " + std::string(name) + " is true or false");
}

Answered<uint64_t> Request::number(std::string_view name, uint64_t otherwise) const {
    const std::string digits = text(name);
    if (digits.empty() || digits == "null") return otherwise;
    if (const auto value = to_number(digits)) return *value;
    return problem(HdfsError::Invalid,
                   "the parameter " + std::string(name) + " is a number from 0");
}

}  // namespace asterias::edge_webhdfs
