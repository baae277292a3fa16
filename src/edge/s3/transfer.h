// edge/s3/transfer.h: the steps that whole objects and parts have in common. References outlive
// the tasks. Threading: one shard.
#pragma once

#include "edge/file/upload.h"
#include "edge/s3/call.h"

namespace asterias::edge_s3 {

using Headers = std::vector<file::Header>;

inline constexpr const char* kChecksumType = "x-amz-checksum-type";
inline constexpr const char* kChecksumAlgorithm = "x-amz-checksum-algorithm";

inline std::string in_quotes(std::string_view tag) { return '"' + std::string(tag) + '"'; }
std::optional<std::string_view> find_header(const Headers& headers, std::string_view name);

// The headers of a request that its object keeps, without checksums.
Headers headers_to_store(const s3::Request& request);
// The headers of a response with this object, without checksums.
http::Pairs fields_of(const file::Object& object, const s3::Request& request);
// The checksum of an object and its type.
Headers checksum_headers(const Headers& stored);
// The header x-amz-checksum-algorithm.
Checked<std::optional<s3::Algorithm>> algorithm_in(const s3::Request& request);

// If-Match and If-None-Match of a request that changes an object.
Checked<file::Condition> condition_of(const s3::Request& request);

// Writes the content into the upload, and checks it.
port::Task<Checked<s3::Payload::Summary>> receive(Call& call, s3::Payload& payload,
                                                  edge::Upload& upload);

struct Source {
    file::Path path;
    file::Object object;
};
// The object of x-amz-copy-source, if the user may read it and the preconditions hold.
port::Task<Checked<Source>> find_source(Call& call);

}  // namespace asterias::edge_s3
