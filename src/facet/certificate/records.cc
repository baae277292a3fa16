#include "facet/certificate/records.h"

#include <array>
#include <ranges>

#include "base/ascii.h"
#include "base/text.h"

namespace asterias::certificate {
namespace {

constexpr size_t kLabelBytesMost = 63;
constexpr std::string_view kLabelLetters = "abcdefghijklmnopqrstuvwxyz0123456789-_";

bool has_labels(std::string_view text) {
    return !text.empty() && text.size() <= kNameBytesMax &&
           std::ranges::all_of(std::views::split(text, '.'), [](const auto& part) {
               const std::string_view label(part);
               return !label.empty() && label.size() <= kLabelBytesMost &&
                      label.find_first_not_of(kLabelLetters) == label.npos;
           });
}

constexpr int64_t kMinuteMs = 60'000;
constexpr std::array<int64_t, 6> kPauseMinutes{1, 5, 15, 60, 180, 360};
constexpr int64_t kWarningMsMost = kMinuteMs * 60 * 24 * 21;

}  // namespace

bool is_host(std::string_view text) {
    take_prefix(text, "*.");
    return has_labels(text) && text.find_first_not_of("0123456789.") != text.npos;
}

Result<> check_name(std::string_view name) {
    if (has_labels(name)) return {};
    if (name.size() > kNameBytesMax)
        return fail(Errc::InvalidArgument,
                    "the name of a certificate has at most 253 bytes (certificate-name-bytes-max)");
    return fail(Errc::InvalidArgument,
                "the name of a certificate is written like a host: lower-case letters, digits, "
                "hyphens and underscores, in parts of 1 to 63 with dots between them");
}

Result<std::vector<std::string>> read_hosts(std::string_view list) {
    std::vector<std::string> hosts;
    for (const auto part : std::views::split(list, ',')) {
        const std::string& host = hosts.emplace_back(lower_case(std::string_view(part)));
        if (!is_host(host))
            return fail(Errc::InvalidArgument,
                        "'" + without_controls(host.substr(0, kNameBytesMax)) +
                            "' is no name of a host. Separate hosts by commas, and write "
                            "international names with xn--");
        if (host.starts_with('*'))
            return fail(Errc::InvalidArgument,
                        "a wildcard needs the challenge dns-01, and Asterias answers only http-01. "
                        "Name each host, or store a certificate with asterias certificate add");
    }
    std::ranges::sort(hosts);
    hosts.erase(std::ranges::unique(hosts).begin(), hosts.end());
    if (hosts.empty()) return fail(Errc::InvalidArgument, "an order needs at least one host");
    if (hosts.size() > kOrderedHostsMax)
        return fail(Errc::InvalidArgument, "an order has at most 100 hosts (acme-hosts-max)");
    return hosts;
}

int64_t next_attempt_ms(const Certificate& one, const Account& account) {
    const Renewal& renewal = *one.renewal;
    const bool is_wanted = !one.issued || renewal.is_asked || !renewal.order.empty();
    const int64_t due = is_wanted ? 0 : one.issued->not_after_ms - one.issued->lifetime_ms() / 3;
    if (renewal.failures > 0 && renewal.account != account.serial) return due;
    return std::max({due, renewal.retry_ms, renewal.hold_ms});
}

bool expires_soon(const Issued& issued, int64_t now_ms) {
    return issued.not_after_ms - now_ms < std::min(issued.lifetime_ms() / 4, kWarningMsMost);
}

void ask_now(Renewal& renewal) {
    renewal.is_asked = true;
    renewal.retry_ms = 0;
}

void note_failure(Renewal& renewal, std::string trouble, Duration pause, int64_t now_ms) {
    const size_t step = std::min<size_t>(renewal.failures++, kPauseMinutes.size() - 1);
    renewal.trouble = std::move(trouble);
    renewal.retry_ms = now_ms + kPauseMinutes[step] * kMinuteMs;
    renewal.hold_ms = now_ms + pause / milliseconds(1);
}

void note_success(Certificate& one, Issued issued, int64_t now_ms) {
    one.renewal = Renewal{.hosts = one.renewal->hosts,
                          .account = one.renewal->account,
                          .retry_ms = now_ms + issued.lifetime_ms() / 3};
    one.issued = std::move(issued);
}

bool differ_in_progress(const Certificate& before, const Certificate& after) {
    return before.renewal && after.renewal && before.renewal->hosts == after.renewal->hosts &&
           members::encode(Certificate{.issued = before.issued}) ==
               members::encode(Certificate{.issued = after.issued});
}

}  // namespace asterias::certificate
