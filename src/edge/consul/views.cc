#include "edge/consul/views.h"

#include "edge/consul/forms.h"
#include "facet/names/edits.h"
#include "facet/names/path.h"

namespace asterias::edge_consul {
namespace {

json::Object no_proxy() {
    return json::Object().add("MeshGateway", json::Object()).add("Expose", json::Object());
}

json::Object object_of(const health::Pairs& pairs) {
    json::Object all;
    for (const auto& [name, value] : pairs)
        all.add(name, value);
    return all;
}

json::Object indexes_of(uint64_t created, uint64_t changed) {
    return json::Object()
        .add("CreateIndex", index_of(created))
        .add("ModifyIndex", index_of(changed));
}

}  // namespace

bool is_listed(const names::Instance& one) {
    return one.profile || !(one.service.starts_with("sql/") || one.service.starts_with("agents/") ||
                            one.service == names::kNodesService);
}

json::Object node_of(const names::Machine& own, std::string_view datacenter) {
    return json::Object()
        .add("ID", own.id)
        .add("Node", own.name)
        .add("Address", own.address)
        .add("Datacenter", datacenter)
        .add("TaggedAddresses", object_of(own.tagged_addresses))
        .add("Meta", object_of(own.meta));
}

Shown::Shown(const names::Instance& one, std::string_view datacenter)
    : instance(one), datacenter_(datacenter) {
    if (one.profile) return;
    made_.node = machine_at(one.address_text());
    made_.listed = {.id = one.id,
                    .name = one.service,
                    .address = one.address_text(),
                    .passing_weight = one.weight};
    for (const auto& [name, value] : one.attributes)
        made_.listed.meta.push_back({name, value});
    made_.created = made_.defined = one.revision;
    if (one.check.kind == names::Check::Kind::None) return;
    made_.checks.emplace_back().state = {
        .id = "service:" + one.id,
        .name = "Service '" + one.service + "' check",
        .type = one.check.kind == names::Check::Kind::Tcp ? "tcp" : "http",
        .status = one.is_healthy() ? health::Status::Passing : health::Status::Critical,
        .output = one.reason,
        .created = one.revision,
        .changed = one.revision};
}

json::Object Shown::indexes() const { return indexes_of(profile().created, profile().defined); }

json::Object Shown::weights() const {
    const names::Listed& listed = profile().listed;
    return json::Object()
        .add("Passing", listed.passing_weight)
        .add("Warning", listed.warning_weight);
}

json::Object Shown::node() const { return node_of(profile().node, datacenter_).merge(indexes()); }

json::Object Shown::agent_service() const {
    const names::Listed& listed = profile().listed;
    json::Object shown;
    shown.add("ID", listed.id)
        .add("Service", listed.name)
        .add("Tags", json::Array::of(instance.tags))
        .add("Meta", object_of(listed.meta))
        .add("Port", instance.port)
        .add("Address", listed.address);
    if (!listed.tagged_addresses.empty())
        shown.add("TaggedAddresses", json::Raw{listed.tagged_addresses});
    return shown.add("Weights", weights()).add("EnableTagOverride", listed.allows_tag_override);
}

json::Object Shown::service() const {
    return agent_service().add("Proxy", no_proxy()).add("Connect", json::Object()).merge(indexes());
}

json::Object Shown::catalogue_entry() const {
    const names::Machine& own = profile().node;
    const names::Listed& listed = profile().listed;
    json::Object shown;
    shown.add("ID", own.id)
        .add("Node", own.name)
        .add("Address", own.address)
        .add("Datacenter", datacenter_)
        .add("TaggedAddresses", object_of(own.tagged_addresses))
        .add("NodeMeta", object_of(own.meta))
        .add("ServiceKind", "")
        .add("ServiceID", listed.id)
        .add("ServiceName", listed.name)
        .add("ServiceTags", json::Array::of(instance.tags))
        .add("ServiceAddress", listed.address);
    if (!listed.tagged_addresses.empty())
        shown.add("ServiceTaggedAddresses", json::Raw{listed.tagged_addresses});
    return shown.add("ServiceWeights", weights())
        .add("ServiceMeta", object_of(listed.meta))
        .add("ServicePort", instance.port)
        .add("ServiceEnableTagOverride", listed.allows_tag_override)
        .add("ServiceProxy", no_proxy())
        .add("ServiceConnect", json::Object())
        .merge(indexes());
}

json::Object Shown::health_entry() const {
    json::Array checks;
    for (const names::CheckState& state : profile().node_checks)
        checks.add(check(state, true));
    for (const names::NamedCheck& one : profile().checks)
        checks.add(check(one.state));
    // At Consul, each service of an agent has this check, and filters on `Checks` rely on one.
    if (profile().node_checks.empty() && profile().checks.empty() &&
        (!instance.profile || (profile().is_of_agent && !names::watches_machine(instance))))
        checks.add(check({.id = std::string(names::kMachineCheck),
                          .name = "Serf Health Status",
                          .status = health::Status::Passing}));
    return json::Object().add("Node", node()).add("Service", service()).add("Checks", checks);
}

json::Object Shown::check(const names::CheckState& state, bool is_of_node) const {
    is_of_node |= is_of_machine(state);
    const names::Listed& listed = profile().listed;
    return json::Object()
        .add("Node", profile().node.name)
        .add("CheckID", state.id)
        .add("Name", state.name)
        .add("Status", health::name_of(state.status))
        .add("Notes", state.notes)
        .add("Output", state.output)
        .add("ServiceID", is_of_node ? "" : listed.id)
        .add("ServiceName", is_of_node ? "" : listed.name)
        .add("ServiceTags", is_of_node ? json::Array() : json::Array::of(instance.tags))
        .add("Type", state.type)
        .add("Definition", json::Object())
        .merge(indexes_of(state.created, state.changed));
}

}  // namespace asterias::edge_consul
