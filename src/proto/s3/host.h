// proto/s3/host.h: what the header Host says about the bucket. A client puts the bucket either into
// the path or before the name of the server, and nothing in the request tells which.
// Threading: values and pure functions.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace asterias::s3 {

// Each has commas between its names.
struct Hosts {
    std::string domains{};  // a name under one of them begins with a bucket
    std::string names{};    // of the node, which never begin with a bucket
};

// Returns an empty name unless the host is known to begin with a bucket.
std::string bucket_in_host(std::string_view host, const Hosts& hosts);
// For a host NAME.localhost of which nothing is known, returns NAME. Otherwise the name is empty.
std::string name_under_localhost(std::string_view host, const Hosts& hosts);
// For a host of which nothing is known, the buckets that it may begin with, in ascending order.
std::vector<std::string> possible_buckets(std::string_view host, const Hosts& hosts);

}  // namespace asterias::s3
