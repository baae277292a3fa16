// edge/consul/forms.h: reads the bodies of registrations. As in Consul, the names of members are
// compared without regard to case and underscores, and unknown members are ignored.
// Threading: pure functions.
#pragma once

#include <expected>
#include <string>

#include "base/time.h"
#include "facet/names/entry.h"
#include "wire/json/json.h"

namespace asterias::edge_consul {

// An error of Consul's API, which is a status and plain text.
struct Failure {
    int status;
    std::string text;
};
template <typename T = void>
using Checked = std::expected<T, Failure>;

inline std::unexpected<Failure> refuse(int status, std::string text) {
    return std::unexpected(Failure{status, std::move(text)});
}
inline std::unexpected<Failure> bad_request(std::string text) {
    return refuse(400, std::move(text));
}
// `what` names a feature of Consul.
inline std::unexpected<Failure> not_served(std::string_view what) {
    return refuse(501, "Asterias does not support " + std::string(what) +
                           ". See the manual's page on Consul for what takes its place");
}

// Parses a duration as Go writes it, such as 1m30s or 0.5s. Times beyond ten years are cut off.
std::optional<Duration> duration_of(std::string_view text);
// Returns the node that stands for the machine with this address.
names::Machine machine_at(const std::string& address);

struct Agent {
    names::Machine node;
    Duration deregister_min{};
};
struct CheckForm {
    std::string service_id;  // empty for a check of the node
    names::NamedCheck check;
};
struct CatalogueForm {
    names::Machine node{};
    bool keeps_node = false;  // a node that exists is not changed
    std::optional<names::Instance> service{};
    std::vector<CheckForm> checks{};
};

Checked<json::Value> read_body(const Bytes& body);
// Returns a member that is a string, or an empty text if it is missing.
Checked<std::string> read_text(const json::Value& form, std::string_view name);
Checked<names::Instance> read_agent_service(const json::Value& form, const Agent& agent);
Checked<CheckForm> read_agent_check(const json::Value& form, const Agent& agent);
Checked<CatalogueForm> read_catalogue(const json::Value& form);

}  // namespace asterias::edge_consul
