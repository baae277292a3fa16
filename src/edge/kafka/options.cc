#include "edge/kafka/options.h"

#include <algorithm>

namespace asterias::edge_kafka {

Result<port::Address> parse_advertised(std::string_view text) {
    const bool is_bare_six = !text.starts_with('[') && std::ranges::count(text, ':') > 1;
    const bool has_port = !is_bare_six && text.contains(':') && !text.ends_with(']');
    const auto address = port::Address::parse(std::string(text) + (has_port ? "" : ":0"));
    constexpr std::string_view kLetters =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-_:";
    if (address && address->host.find_first_not_of(kLetters) == std::string::npos &&
        address->host != "0.0.0.0" && address->host != "::" && has_port == (address->port != 0))
        return address;
    return fail(Errc::InvalidArgument,
                "takes the HOST or HOST:PORT of this node, without a scheme, not '" +
                    std::string(text) + "'");
}

}  // namespace asterias::edge_kafka
