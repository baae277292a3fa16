#include "edge/site/route.h"

#include "core/site/roles.h"
#include "edge/site/link.h"
#include "service/site/driver.h"

namespace asterias::edge_site {
namespace {

// Both arguments outlive the task.
port::Task<edge_http::Response> answer_site(site::Driver& driver,
                                            const edge_http::Request& request) {
    if (request.body.size() > site::kRequestBytesMax)
        co_return edge_http::problem(413, "LIMIT the request is too long (site-request-bytes-max)");
    if (driver.needs_tls() && !request.encrypted)
        co_return edge_http::problem(403, "NOPERM this request needs TLS");
    const Result<Bytes> reply = co_await driver.answer(request.body);
    co_return edge_http::Response{200, kLinkType, site::encode_reply(reply)};
}

}  // namespace

edge_http::Route link_route(site::Driver& driver) {
    return {std::string(kLinkPath), "POST", edge_http::Rule::File,
            [&driver](edge_http::Request& request) { return answer_site(driver, request); }};
}

}  // namespace asterias::edge_site
