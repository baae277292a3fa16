// edge/proxy/ingress/balancers.h: finds the client of a request to the S3 port or to an HTTP port,
// by the rules of the proxy. Threading: immutable.
#pragma once

#include "edge/proxy/options.h"
#include "facet/route/forwarded.h"

namespace asterias::edge_proxy {

class Balancers {
public:
    explicit Balancers(const Options& options);

    // If a trusted balancer names a client, that client replaces `peer`. Otherwise, `peer` gets
    // the addresses that the headers claim for the client, which may only take rights away.
    void operator()(const http::Head& head, port::PeerIdentity& peer) const;

private:
    route::TrustedNetworks trusted_;
    route::ForwardedBy header_;
};

}  // namespace asterias::edge_proxy
