// wire/admin/trust.h: how far a cluster is closed to strangers (/v1/secure).
#pragma once

#include "wire/admin/fields.h"

namespace asterias::admin {

// Also the answer to the call `trust`.
struct NodeSecurity {
    uint64_t node = 0;
    std::optional<std::string> error{};  // if the node did not answer
    std::string stage{};                 // open, mixed or closed, as this node knows it
    std::string key{}, authority{};      // fingerprints; `authority` only if it has that key
    std::string http{};
    uint64_t certificate_expires = 0;  // seconds since 1970
    bool own_certificate = false;      // the doors present tls-cert
    uint64_t plain_links = 0, plain_clients = 0;
    JSON_FIELDS(node, error, stage, key, authority, http, certificate_expires, own_certificate,
                plain_links, plain_clients)
};

struct Security {
    std::string cluster, stage;
    std::string authority, certificates;  // its fingerprint, and PEM
    uint64_t authority_expires = 0;
    uint64_t tokens = 0;  // that are open
    uint64_t node = 0;    // that was asked
    bool has_users = false;
    std::vector<NodeSecurity> nodes;
    JSON_FIELDS(cluster, stage, authority, certificates, authority_expires, tokens, node, has_users,
                nodes)

    // Why a node has not reached the stage of the cluster, or empty.
    std::string lag_of(const NodeSecurity& each) const {
        const std::string name = "node " + std::to_string(each.node);
        if (each.error) return name + " does not answer (" + *each.error + ")";
        if (each.stage != stage) return name + " has not received the change yet";
        if (each.authority != authority)
            return name + " has not received the certificate authority yet";
        return each.plain_links > 0 ? name + " still has plain connections to other nodes" : "";
    }
    // The same for the first such node.
    std::string lag() const {
        for (const NodeSecurity& each : nodes)
            if (std::string why = lag_of(each); !why.empty()) return why;
        return "";
    }
};

struct NewJoinToken {
    std::string token;
    std::string join;  // the peer port of the node that was asked
    uint64_t expires = 0;
    JSON_FIELDS(token, join, expires)
};

}  // namespace asterias::admin
