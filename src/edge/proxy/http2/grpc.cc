#include "edge/proxy/http2/grpc.h"

#include <algorithm>

#include "proto/grpc/framing.h"
#include "proto/http/server.h"

namespace asterias::edge_proxy {
namespace {

grpc::Code grpc_code_of(int status) {
    switch (status) {
        case 401:
            return grpc::Code::Unauthenticated;
        case 403:
            return grpc::Code::PermissionDenied;
        case 404:
            return grpc::Code::Unimplemented;
        case 408:
        case 504:
            return grpc::Code::DeadlineExceeded;
        case 429:
            return grpc::Code::ResourceExhausted;
        case 502:
        case 503:
            return grpc::Code::Unavailable;
        default:
            return grpc::Code::Internal;
    }
}

}  // namespace

bool is_grpc_call(const http::Message& request) {
    const std::string_view type = request.header("content-type").value_or("");
    return request.method == "POST" &&
           http::is_named(type.substr(0, type.find_first_of("+;")), "application/grpc");
}

std::optional<Duration> grpc_timeout_of(const http::Message& request) {
    constexpr std::string_view kLetters = "HMSmun";
    constexpr Duration kUnits[] = {seconds(3600),   seconds(60),     seconds(1),
                                   milliseconds(1), microseconds(1), Duration(1)};
    constexpr Duration kYear = seconds(365 * 24 * 3600);
    const std::string_view text = request.header("grpc-timeout").value_or("");
    if (text.empty() || !kLetters.contains(text.back())) return std::nullopt;
    const auto count = http::number_of(text.substr(0, text.size() - 1));
    if (!count) return std::nullopt;
    const Duration unit = kUnits[kLetters.find(text.back())];
    return unit * static_cast<int64_t>(std::min(*count, static_cast<uint64_t>(kYear / unit)));
}

// The value has at most eight digits. It is rounded up, so that the service never gives up first.
void set_grpc_timeout(std::string& head, Duration left) {
    constexpr std::string_view kName = "\r\ngrpc-timeout: ";
    const size_t name = head.find(kName);
    if (name == std::string::npos) return;
    const size_t value = name + kName.size();
    const int64_t ms = std::max(left, Duration()) / milliseconds(1) + 1;
    head.replace(
        value, head.find('\r', value) - value,
        ms < 100'000'000 ? std::to_string(ms) + "m" : std::to_string(whole_seconds(left)) + "S");
}

std::string grpc_trailers_of(const Refusal& refusal) {
    std::string lines;
    for (const auto& [name, value] :
         grpc::trailers_of({grpc_code_of(refusal.status), refusal.text}))
        http::put_header(lines, name, value);
    http::put_header(lines, "asterias-error", refusal.cause);
    if (refusal.retry_after > Duration())
        http::put_header(lines, "grpc-retry-pushback-ms",
                         static_cast<uint64_t>(refusal.retry_after / milliseconds(1)));
    return lines;
}

}  // namespace asterias::edge_proxy
