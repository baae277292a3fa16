#include "app/admin/secure_options.h"

#include "base/units/units.h"
#include "client/console/text_file.h"
#include "runtime/epoll/password.h"

namespace asterias::app {
namespace {

constexpr Duration kTokenLifetimeMax = std::chrono::hours(720);

Result<std::string> read_option_file(const std::string& option, const std::string& path) {
    auto text = read_text_file(path);
    if (!text) return fail(Errc::InvalidArgument, option + " " + text.error().context);
    return text;
}

}  // namespace

NewPassword draw_password() {
    constexpr size_t kRandomBytes = 20;
    const std::string text = runtime::random_hex(kRandomBytes);
    return {text, runtime::describe(runtime::hash_password(text).value())};
}

Result<Duration> token_lifetime(const std::string& text) {
    const uint64_t millis = units::millis_of(text).value_or(0);
    if (millis > 0 && millis <= static_cast<uint64_t>(kTokenLifetimeMax / milliseconds(1)))
        return milliseconds(millis);
    return fail(Errc::InvalidArgument,
                "a token lives for a time such as 10min, and at most 720h, not '" + text + "'");
}

Result<runtime::Credentials> authority_in_files(const std::string& certificate,
                                                const std::string& key) {
    if (certificate.empty() != key.empty())
        return fail(Errc::InvalidArgument, "--ca-cert and --ca-key must be used together");
    if (certificate.empty()) return runtime::Credentials{};
    runtime::Credentials given;
    given.certificates = TRY(read_option_file("--ca-cert", certificate));
    given.key = TRY(read_option_file("--ca-key", key));
    return runtime::check_authority(given);
}

}  // namespace asterias::app
