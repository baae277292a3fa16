#include "proto/s3/host.h"

#include "proto/http/request.h"

namespace asterias::s3 {

std::string bucket_in_host(std::string_view host, const Hosts& hosts) {
    if (hosts.domains.empty() || http::is_own_host(host, hosts.names)) return {};
    return http::subdomain_of(host, hosts.domains).value_or("");
}

std::string name_under_localhost(std::string_view host, const Hosts& hosts) {
    if (http::is_own_host(host, hosts.names) || http::subdomain_of(host, hosts.domains)) return {};
    return http::subdomain_of(host, "localhost").value_or("");
}

std::vector<std::string> possible_buckets(std::string_view host, const Hosts& hosts) {
    constexpr size_t kBucketBytesMax = 63;
    if (http::is_own_host(host, hosts.names) || http::subdomain_of(host, hosts.domains)) return {};
    const std::string name = http::host_name_of(host);
    std::vector<std::string> buckets;
    for (size_t dot = name.find('.', 1); dot <= kBucketBytesMax; dot = name.find('.', dot + 1))
        buckets.push_back(name.substr(0, dot));
    return buckets;
}

}  // namespace asterias::s3
