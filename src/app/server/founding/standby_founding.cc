#include "app/server/founding/standby_founding.h"

#include <unistd.h>

#include "client/console/secret.h"
#include "client/console/text_file.h"
#include "port/co_try.h"
#include "service/site/driver.h"
#include "service/site/peer.h"

namespace asterias::app {

// The files are read for each connection, because they are renewed while the node runs.
std::unique_ptr<site::Link> make_site_link(port::Shard& shard, std::string certificate_file,
                                           std::string key_file) {
    if (certificate_file.empty()) return edge_site::make_link(shard);
    return edge_site::make_link(
        shard, [certificate_file = std::move(certificate_file), key_file = std::move(key_file)] {
            return edge_site::ClientCertificate{read_text_file(certificate_file).value_or(""),
                                                read_text_file(key_file).value_or("")};
        });
}

port::Task<Result<StandbyFounding>> prepare_standby(port::Shard& shard,
                                                    const InitOptions& options) {
    std::string text = options.standby;
    if (text == "-") text = read_secret(STDIN_FILENO, "Token").value_or("");
    const site::Token token = CO_TRY(site::read_token(text));
    std::vector<std::string> own = CO_TRY(site::read_addresses(options.site_address));
    const auto link = make_site_link(shard, options.tls_cert, options.tls_key);
    auto primary = co_await site::ask_for_founding(*link, token);
    link->close();
    if (!primary)
        co_return fail(
            primary.error().code,
            "the primary site cannot be reached with this token: " + primary.error().context);
    if (options.secure == primary->authority.empty())
        co_return fail(Errc::InvalidArgument,
                       options.secure
                           ? "the primary site is not secured, so leave out --secure"
                           : "the primary site is secured, so add --secure and --host ADDRESS");
    const site::State state =
        site::standby_of(token, site::draw_secret(shard.entropy()), std::move(own));
    co_return StandbyFounding{std::move(*primary), encode(state)};
}

}  // namespace asterias::app
