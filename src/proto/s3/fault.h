// proto/s3/fault.h: an error as S3 reports it. Reference: "Error responses" in the API of S3.
#pragma once

#include <expected>
#include <string>
#include <string_view>

namespace asterias::s3 {

struct Fault {
    int status;
    std::string_view code;  // a literal
    std::string message;
    std::string_view condition{};  // a literal: the header that has caused status 412
};

// TRY and CO_TRY work with it.
template <typename T = void>
using Checked = std::expected<T, Fault>;

inline std::unexpected<Fault> fault(int status, std::string_view code, std::string message) {
    return std::unexpected(Fault{status, code, std::move(message)});
}
inline std::unexpected<Fault> invalid(std::string message) {
    return fault(400, "InvalidArgument", std::move(message));
}
inline std::unexpected<Fault> unsupported(const std::string& what) {
    return fault(501, "NotImplemented", "Asterias does not support " + what);
}

}  // namespace asterias::s3
