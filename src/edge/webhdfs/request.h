// edge/webhdfs/request.h: the path and the parameters of a request, and the errors in the form in
// which Hadoop's client turns them into exceptions. Threading: pure functions.
#pragma once

#include <map>

#include "facet/file/calls.h"
#include "proto/http/request.h"

namespace asterias::edge_webhdfs {

enum class HdfsError : uint8_t {
    Invalid,
    Unsupported,
    NoLogin,
    Denied,
    NotFound,
    Exists,
    NotEmpty,
    BeneathFile,
    IntoItself,  // the target of a rename lies inside its source
    Impossible,  // buckets do not allow what the folders of HDFS would
    BehindEnd,
    Standby,  // nothing was done, and the client goes on at another node
    Failed,   // the client does not repeat the request
};
struct Problem {
    HdfsError kind;
    std::string message;

    int status() const;
    std::string json() const;
};
template <typename T = void>
using Answered = std::expected<T, Problem>;
inline std::unexpected<Problem> problem(HdfsError kind, std::string message) {
    return std::unexpected(Problem{kind, std::move(message)});
}

// The root has no bucket, and a bucket has no key. A key neither begins nor ends with a slash.
struct HdfsPath {
    std::string bucket{}, key{};
    bool operator==(const HdfsPath&) const = default;

    static Answered<HdfsPath> parse(std::string_view path);
    std::string name() const { return key.empty() ? bucket : bucket + "/" + key; }
    std::string shown() const { return "/" + name(); }
    file::Path file() const { return {bucket, key}; }
    // The beginning of all keys in the folder of this name.
    file::Path folder() const { return {bucket, key.empty() ? "" : key + "/"}; }
    HdfsPath child(std::string_view last) const;
    // Requires: the key is not empty.
    HdfsPath parent() const;
    std::string_view last() const { return std::string_view(key).substr(key.rfind('/') + 1); }
};

std::unexpected<Problem> problem_of(const file::Failure& failure, const HdfsPath& place);

struct Request {
    HdfsPath place;
    std::string operation;                                       // in lower case
    std::map<std::string, std::string, std::less<>> parameters;  // names in lower case

    static Answered<Request> parse(std::string_view path, std::string_view query);
    std::string text(std::string_view name) const;
    Answered<bool> flag(std::string_view name) const;
    Answered<uint64_t> number(std::string_view name, uint64_t otherwise) const;
};

}  // namespace asterias::edge_webhdfs
