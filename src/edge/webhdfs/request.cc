#include "edge/webhdfs/request.h"

#include "base/ascii.h"
#include "wire/json/writer.h"

namespace asterias::edge_webhdfs {
namespace {

struct JavaException {
    int status;
    std::string_view name;
};

JavaException exception_of(Trouble kind) {
    switch (kind) {
        case Trouble::Invalid:
            return {400, "java.lang.IllegalArgumentException"};
        case Trouble::Unsupported:
            return {400, "java.lang.UnsupportedOperationException"};
        case Trouble::NoLogin:
            return {401, "java.lang.SecurityException"};
        case Trouble::Denied:
            return {403, "org.apache.hadoop.security.AccessControlException"};
        case Trouble::NotFound:
            return {404, "java.io.FileNotFoundException"};
        case Trouble::Exists:
            return {403, "org.apache.hadoop.fs.FileAlreadyExistsException"};
        case Trouble::NotEmpty:
            return {403, "org.apache.hadoop.fs.PathIsNotEmptyDirectoryException"};
        case Trouble::BeneathFile:
            return {403, "org.apache.hadoop.fs.ParentNotDirectoryException"};
        case Trouble::IntoItself:
        case Trouble::Impossible:
            return {403, "java.io.IOException"};
        case Trouble::BehindEnd:
            return {403, "java.io.EOFException"};
        case Trouble::Standby:
            return {503, "org.apache.hadoop.ipc.StandbyException"};
        case Trouble::Failed:
            break;
    }
    return {500, "java.io.IOException"};
}

Trouble trouble_of(file::Refusal why) {
    using enum file::Refusal;
    if (why == NoBucket || why == NoObject) return Trouble::NotFound;
    if (why == Exists || why == BucketExists) return Trouble::Exists;
    if (why == BucketNotEmpty) return Trouble::NotEmpty;
    if (why == IntoItself) return Trouble::IntoItself;
    if (why == BadBucketName || why == BadKey) return Trouble::Invalid;
    if (why == NeedsCustomerKey || why == WouldStayPlain) return Trouble::Denied;
    return why == Unavailable ? Trouble::Standby : Trouble::Failed;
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

std::unexpected<Problem> problem_of(const file::Failure& failure, const Place& place) {
    return problem(trouble_of(failure.why), place.shown() + ": " + std::string(failure.sentence()));
}

Answered<Place> Place::parse(std::string_view path) {
    if (!path.empty() && !path.starts_with('/'))
        return problem(Trouble::Invalid, "a path begins with a slash: /BUCKET/KEY");
    Place place;
    while (!path.empty()) {
        const std::string_view part = http::cut(path, "/");
        if (part == "." || part == "..")
            return problem(Trouble::Invalid, "a path cannot have . or .. as a part");
        if (!part.empty()) place = place.child(part);
        if (place.key.size() >= file::kKeyBytesMax || place.bucket.size() >= file::kKeyBytesMax)
            return problem(Trouble::Invalid, "the path is too long (file-key-bytes-max)");
    }
    return place;
}

Place Place::child(std::string_view last) const {
    if (bucket.empty()) return {std::string(last)};
    return {bucket, folder().key + std::string(last)};
}

Place Place::parent() const {
    return {bucket, key.contains('/') ? key.substr(0, key.rfind('/')) : ""};
}

Answered<Request> Request::parse(std::string_view path, std::string_view query) {
    const auto decoded = http::percent_decoded(path);
    const auto pairs = http::parse_query(query);
    if (!decoded || !pairs) return problem(Trouble::Invalid, "the URL has a broken % escape");
    Request request;
    request.place = TRY(Place::parse(*decoded));
    for (const auto& [name, value] : *pairs)
        request.parameters[http::lower(name)] = value;
    request.operation = http::lower(request.text("op"));
    if (request.operation.empty())
        return problem(Trouble::Invalid, "the parameter op is missing, as in ?op=LISTSTATUS");
    return request;
}

std::string Request::text(std::string_view name) const {
    const auto found = parameters.find(name);
    return found == parameters.end() ? "" : found->second;
}

Answered<bool> Request::flag(std::string_view name) const {
    const std::string word = http::lower(text(name));
    if (word.empty() || word == "false" || word == "true") return word == "true";
    return problem(Trouble::Invalid, "the parameter " + std::string(name) + " is true or false");
}

Answered<uint64_t> Request::number(std::string_view name, uint64_t otherwise) const {
    const std::string digits = text(name);
    if (digits.empty() || digits == "null") return otherwise;
    if (const auto value = to_number(digits)) return *value;
    return problem(Trouble::Invalid, "the parameter " + std::string(name) + " is a number from 0");
}

}  // namespace asterias::edge_webhdfs
