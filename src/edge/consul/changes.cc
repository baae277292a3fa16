// The requests that write. Each is made of edits of one instance (facet/names/edits.h). An edit is
// planned on a current copy, and planned again if the leader has a newer instance. All plans are
// idempotent, so that also follows an unknown outcome.
#include "base/ascii.h"
#include "core/store/lease.h"
#include "edge/consul/limits.def"
#include "edge/consul/views.h"
#include "edge/consul/visit.h"
#include "edge/names/feature.h"
#include "facet/names/edits.h"
#include "facet/names/requests.h"
#include "facet/rights/check.h"
#include "wire/errors/kinds.h"

namespace asterias::edge_consul {
namespace {

using names::Directory, names::Instance, names::InstancePtr, names::NamedCheck;

constexpr Duration kPlanAgain = milliseconds(5);
constexpr size_t kProfileBytesMost = 4 * kBodyBytesMax;

struct Edit {
    InstancePtr old{};
    std::optional<Instance> next{};      // empty to remove the instance
    std::vector<std::string> renewed{};  // the checks whose TTL begins again
    std::vector<InstancePtr> moved{};    // the instances that get another address with their node
    std::string taken{};          // a check that another instance of the node has to give up first
    bool is_preparation = false;  // the plan runs again after it
};
// It runs under the lock of the copy.
using Plan = std::function<Checked<Edit>(const Directory&)>;

// The user needs the right to the command of the Redis port that has the same effect.
Checked<> check_command(const Visit& visit, const Instance& one, bool registers) {
    const edge::User& user = visit.request.user;
    const resp::CommandSpec& spec = resp::command_spec(
        registers ? resp::CommandId::ServiceRegister : resp::CommandId::ServiceDeregister);
    resp::Request words;
    for (const std::string_view word : {spec.name, std::string_view(one.service), {one.id}})
        words.push_back(Bytes::copy(word));
    const users::Rights* rules = user.restrictions();
    if (!user.reads_only && (!rules || !rights::check(*rules, spec, words))) return {};
    visit.logins.record_refused_name(user, "service", one.service);
    visit.logins.record_refusal(visit.request.peer,
                                {"key", "toplevel", one.service, std::string(user.shown_name())});
    return refuse(403, "Permission denied: this user may not run " + std::string(spec.name) +
                           " for the name " + one.service);
}

Checked<> check_probe(const edge::Applicant& applicant, const Instance& one,
                      const health::Probe& probe) {
    const users::Rights* rules = applicant.user.restrictions();
    if (rules && !rules->runs(rights::kCheck))
        return refuse(403, "Permission denied: an HTTP, TCP or gRPC check needs +service.check");
    if (const auto error = edge::admit_check(applicant, one, {probe.host, probe.port}))
        return failure_of(*error);
    if (!rules) return {};
    // A service trusts these headers, such as Asterias-User, because they come from a node.
    for (const health::Pair& header : probe.headers)
        if (lower_case(header.name).starts_with("asterias-"))
            return refuse(403, "Permission denied: this user's checks may not send " + header.name);
    if (probe.body.empty() && (probe.method == "GET" || probe.method == "HEAD")) return {};
    // Such a request may change something, so it counts as a call.
    const auto address = names::Ip::parse(probe.host);
    if (!address)
        return refuse(403,
                      "Permission denied: this user's checks with a body, or with another method "
                      "than GET or HEAD, need a numeric address");
    if (const auto error = edge::admit_place(applicant, *address, probe.port))
        return failure_of(*error);
    return {};
}

Checked<> check_rights(const Visit& visit, const Edit& edit) {
    const Instance* old = edit.old.get();
    if (old && (!edit.next || edit.next->service != old->service))
        TRY(check_command(visit, *old, false));
    if (!edit.next) return {};
    const Instance& one = *edit.next;
    const edge::Applicant applicant{visit.view, visit.logins, visit.request.user,
                                    visit.request.peer};
    TRY(check_command(visit, one, true));
    const bool is_same = old && old->service == one.service && old->profile;
    if (!is_same || old->address != one.address || old->port != one.port)
        if (const auto error = edge::admit_place(applicant, one.address, one.port))
            return failure_of(*error);
    for (const InstancePtr& member : edit.moved) {
        TRY(check_command(visit, *member, true));
        if (const auto error = edge::admit_place(applicant, one.address, member->port))
            return failure_of(*error);
    }
    for (const NamedCheck& check : one.profile->checks) {
        const NamedCheck* known = is_same ? old->profile->check(check.state.id) : nullptr;
        if (check.probe.kind != health::Probe::Kind::None &&
            (!known || known->probe != check.probe))
            TRY(check_probe(applicant, one, check.probe));
    }
    return {};
}

// Returns how large the copy of a node's record in each of its instances can become.
size_t copied_bytes(const Instance* node) {
    if (!node || !node->profile) return 0;
    size_t bytes = members::encode(node->profile->node).size();
    for (const NamedCheck& check : node->profile->checks)
        bytes += check.state.id.size() + check.state.name.size() + check.state.notes.size() +
                 check.state.type.size() + names::kCheckOutputBytesMax;
    return bytes;
}

// One command rewrites all copies of a node, so an edit must not let them grow without bound.
Checked<> check_copies(const Directory& directory, const Edit& edit) {
    if (!edit.next) return {};
    const names::Profile& profile = *edit.next->profile;
    const auto members = directory.nodes().find(lower_case(profile.node.name));
    if (members == directory.nodes().end() || (edit.old && !profile.is_node())) return {};
    const InstancePtr node = directory.instance(names::instance_id_of(profile.node.name, ""));
    const size_t bytes = copied_bytes(profile.is_node() ? &*edit.next : node.get());
    if (bytes * members->second.size() <= kNodeBytesMax || bytes <= copied_bytes(edit.old.get()))
        return {};
    return bad_request(
        "this node has too many services for the size of its own checks and metadata "
        "(consul-node-bytes-max). Give the checks to the services, or use several nodes");
}

// A query shows the tags again with each check.
size_t shown_bytes(const Instance& one) {
    size_t tag_bytes = 0;
    for (const std::string& tag : one.tags)
        tag_bytes += 1 + tag.size();
    return members::encode(*one.profile).size() + tag_bytes * one.profile->checks.size();
}

Plan removal_of_check(std::string_view node, std::string id);

Checked<Edit> prepare(const Visit& visit, const Plan& plan) {
    Edit edit = TRY(visit.view.read([&plan](const names::Copy& copy) -> Checked<Edit> {
        Edit planned = TRY(plan(copy.directory));
        TRY(check_copies(copy.directory, planned));
        return planned;
    }));
    if (edit.next) {
        names::Profile& profile = *edit.next->profile;
        std::ranges::sort(profile.checks, {},
                          [](const NamedCheck& one) -> const std::string& { return one.state.id; });
        if (profile.checks.size() > kChecksMax || shown_bytes(*edit.next) > kProfileBytesMost)
            return bad_request("the checks are too many, or have over 2 MiB (consul-checks-max)");
        names::settle(*edit.next);
        if (const auto fine = names::check_instance(*edit.next); !fine)
            return failure_of(fine.error().context);
        // The record of an agent's node exists only for its checks.
        if (profile.is_node() && profile.is_of_agent && profile.checks.empty()) edit.next.reset();
    }
    TRY(check_rights(visit, edit));
    if (edit.taken.empty()) return edit;
    Edit removal = TRY(prepare(visit, removal_of_check(edit.next->profile->node.name, edit.taken)));
    removal.is_preparation = true;
    return removal;
}

port::Task<kv::Reply> ask_leader(Visit& visit, kv::Command command) {
    edge::Gateway& gateway = visit.gateway;
    const auto answer = std::make_shared<port::OneShot<kv::Reply>>(gateway.shard);
    gateway.strategy.execute({.command = std::move(command),
                              .remaining = gateway.options.command_timeout,
                              .stream = execute::StreamId(gateway.new_client_id())},
                             [weak = std::weak_ptr(answer)](const execute::Outcome& outcome) {
                                 if (const auto waiting = weak.lock()) waiting->set(outcome.reply);
                             });
    co_return co_await *answer;
}

// Returns the reply 1 if it is done. A heartbeat that changes nothing only renews its timer.
port::Task<kv::Reply> carry_out(Visit& visit, const Edit& edit) {
    const bool is_same = edit.old && edit.next ? *edit.old == *edit.next : !edit.old && !edit.next;
    if (is_same && edit.renewed.empty()) co_return kv::Reply::number(1);
    if (is_same && edit.old && edit.renewed.size() == 1) {
        kv::Command renewal =
            kv::lease_command(kv::Facet::Names, kv::LeaseStep::Renew,
                              Bytes::copy(names::ttl_timer_of(*edit.old, edit.renewed[0])));
        const kv::Reply reply = co_await ask_leader(visit, std::move(renewal));
        if (reply.kind == kv::Reply::Kind::Array) co_return kv::Reply::number(1);
    }
    kv::Command command =
        names::edit_command(edit.old.get(), edit.next ? &*edit.next : nullptr, edit.renewed);
    co_return co_await ask_leader(visit, std::move(command));
}

Job<Response> change(Visit& visit, Plan plan) {
    const Instant deadline = visit.gateway.now() + visit.gateway.options.command_timeout;
    while (true) {
        CO_TRY(co_await visit.refresh(deadline));
        const Edit edit = CO_TRY(prepare(visit, plan));
        const kv::Reply reply = co_await carry_out(visit, edit);
        const bool has_failed = reply.kind == kv::Reply::Kind::Error;
        if (!has_failed && reply.integer == 1 && !edit.is_preparation)
            co_return Response{.took_effect = true};
        if (errors::is(reply, errors::DiskFull)) co_return failure_of(reply.text.view());
        const bool is_late = visit.gateway.now() >= deadline || visit.shared.is_closing;
        if (has_failed &&
            (is_late || !(errors::is_passing(reply) || errors::is(reply, errors::Unknown))))
            co_return failure_of(reply.text.view(), reply.error_kind);
        if (is_late) co_return refuse(500, "other requests keep changing this instance; try again");
        co_await port::sleep(visit.gateway.shard, kPlanAgain);
    }
}

// Returns the instance for a service ID, or the record of the node if the ID is empty, or null.
Checked<InstancePtr> find_at(const Directory& directory, std::string_view node,
                             std::string_view id) {
    InstancePtr one = directory.instance(names::instance_id_of(node, id));
    if (!one || (one->profile && one->profile->listed.id == id &&
                 lower_case(one->profile->node.name) == lower_case(node)))
        return one;
    return refuse(409, "the instance " + one->id + " is in the way; deregister it first");
}

// Returns an edit that changes nothing yet. A node that has no record gets one.
Checked<Edit> begin_edit(const Directory& directory, const names::Machine& node,
                         const std::string& id, bool is_of_agent) {
    Edit edit;
    edit.old = TRY(find_at(directory, node.name, id));
    if (!edit.old && !id.empty()) return refuse(404, "Unknown service ID " + json::quoted(id));
    edit.next = edit.old ? *edit.old
                         : Instance{.id = names::instance_id_of(node.name, ""),
                                    .service = std::string(names::kNodesService)};
    if (!edit.old) edit.next->profile.emplace() = {.node = node, .is_of_agent = is_of_agent};
    return edit;
}

// An agent keeps the result of a check that is registered again, and the catalogue replaces it.
void put_check(const Directory& directory, Edit& edit, NamedCheck check, bool keeps_result) {
    names::Profile& profile = *edit.next->profile;
    const std::string id = check.state.id;
    if (const Instance* holder = directory.holder_of(lower_case(profile.node.name), id);
        holder && holder->id != edit.next->id)
        edit.taken = id;
    if (const NamedCheck* known = edit.old ? edit.old->profile->check(id) : nullptr) {
        check.state.created = known->state.created;
        check.state.changed = known->state.changed;
        if (keeps_result && known->state.type == check.state.type) {
            check.state.status = known->state.status;
            check.state.output = known->state.output;
        }
    }
    if (check.ttl_ms) edit.renewed.push_back(id);
    NamedCheck* place = profile.check(id);
    (place ? *place : profile.checks.emplace_back()) = std::move(check);
}

// The instance keeps the checks that the registration does not name, unless it replaces them.
Checked<Edit> plan_service(const Directory& directory, const Instance& given,
                           bool replaces_checks) {
    const names::Profile& wanted = *given.profile;
    Edit edit{.next = given};
    edit.old = TRY(find_at(directory, wanted.node.name, wanted.listed.id));
    names::Profile& profile = *edit.next->profile;
    profile = edit.old ? *edit.old->profile : names::Profile();
    edit.next->revision = edit.old ? edit.old->revision : 0;
    // Any user can take the ID of the node's record, which must not block the whole machine.
    const InstancePtr node = find_at(directory, wanted.node.name, "").value_or(nullptr);
    profile.node = node ? node->profile->node : wanted.node;
    profile.listed = wanted.listed;
    // No program would update the catalogue's checks after an agent has taken the service over.
    if (wanted.is_of_agent && !std::exchange(profile.is_of_agent, true)) profile.checks.clear();
    std::erase_if(profile.checks, [replaces_checks](const NamedCheck& one) {
        return replaces_checks && one.state.type != "maintenance" && !is_of_machine(one.state);
    });
    for (const NamedCheck& check : wanted.checks)
        put_check(directory, edit, check, wanted.is_of_agent);
    return edit;
}

Plan removal_of(std::string node, std::string id) {
    return
        [node = std::move(node), id = std::move(id)](const Directory& directory) -> Checked<Edit> {
            if (InstancePtr one = TRY(find_at(directory, node, id))) return Edit{std::move(one)};
            // The catalogue also shows the instances of `asterias service register`.
            InstancePtr native = directory.instance(id);
            if (native && !native->profile && is_listed(*native) &&
                lower_case(names::node_name_of(native->address_text())) == lower_case(node))
                return refuse(409, "the instance " + id +
                                       " was not registered through this API; remove it with "
                                       "asterias service deregister");
            return Edit();
        };
}

Plan removal_of_check(std::string_view node, std::string id) {
    return [node = lower_case(node), id = std::move(id)](const Directory& directory) {
        const Instance* holder = directory.holder_of(node, id);
        if (!holder) return Checked<Edit>();
        Edit edit{directory.instance(holder->id), *holder};
        std::erase_if(edit.next->profile->checks,
                      [&id](const NamedCheck& one) { return one.state.id == id; });
        return Checked<Edit>(std::move(edit));
    };
}

Plan addition_of(CheckForm form, names::Machine node, bool is_of_agent) {
    return [form = std::move(form), node = std::move(node),
            is_of_agent](const Directory& directory) -> Checked<Edit> {
        Edit edit = TRY(begin_edit(directory, node, form.service_id, is_of_agent));
        put_check(directory, edit, form.check, is_of_agent);
        return edit;
    };
}

Checked<Edit> plan_node(const Directory& directory, const CatalogueForm& form) {
    Edit edit = TRY(begin_edit(directory, form.node, "", false));
    names::Profile& profile = *edit.next->profile;
    const auto members = directory.nodes().find(lower_case(form.node.name));
    const bool exists = members != directory.nodes().end();
    // A client needs no right to a node that it leaves as it is.
    if ((exists && form.keeps_node) || (edit.old && profile.node == form.node)) return Edit();
    if (form.node.address.empty()) return bad_request("Must provide address for a new node");
    profile.node = form.node;
    profile.is_of_agent = false;
    if (exists)
        for (const Instance* one : members->second)
            if (!one->profile->is_node() && one->profile->listed.address.empty() &&
                one->profile->node.address != form.node.address)
                edit.moved.push_back(directory.instance(one->id));
    return edit;
}

Job<Response> set_status(Visit& visit, health::Status status, std::string output) {
    output.resize(std::min(output.size(), names::kCheckOutputBytesMax));
    return change(visit,
                  [node = lower_case(visit.agent().node.name), id = visit.name, status,
                   output](const Directory& directory) -> Checked<Edit> {
                      const Instance* holder = directory.holder_of(node, id);
                      // Clients register again after this status and text, which Consul 1.7 gives.
                      if (!holder || !holder->profile->check(id)->ttl_ms)
                          return refuse(
                              500, "CheckID " + json::quoted(id) + " does not have associated TTL");
                      Edit edit{directory.instance(holder->id), *holder, {id}};
                      NamedCheck& check = *edit.next->profile->check(id);
                      check.state.status = status;
                      check.state.output = output;
                      return edit;
                  });
}

// An empty service ID means the node.
Job<Response> maintain(Visit& visit, std::string service_id) {
    const std::string enable = lower_case(visit.parameter("enable"));
    if (enable.empty()) co_return bad_request("Missing value for enable");
    if (visit.is_on("enable") && enable != "true" && enable != "t" && enable != "1")
        co_return bad_request("Invalid value for enable: " + json::quoted(enable));
    const bool is_node = service_id.empty();
    CheckForm form{service_id, {}};
    form.check.state = {.id = is_node ? "_node_maintenance" : "_service_maintenance:" + service_id,
                        .name = is_node ? "Node Maintenance Mode" : "Service Maintenance Mode",
                        .notes = visit.parameter("reason"),
                        .type = "maintenance"};
    if (form.check.state.notes.empty())
        form.check.state.notes = std::string("Maintenance mode is enabled for this ") +
                                 (is_node ? "node" : "service") +
                                 ", but no reason was provided. This is a default message.";
    const names::Machine node = visit.agent().node;
    Plan plan = addition_of(form, node, true);
    if (!visit.is_on("enable"))
        plan = [&](const Directory& directory) -> Checked<Edit> {
            TRY(begin_edit(directory, node, service_id, true));
            return removal_of_check(node.name, form.check.state.id)(directory);
        };
    co_return co_await change(visit, std::move(plan));
}

// The steps of a request to the catalogue take effect one after another.
Job<Response> change_all(Visit& visit, std::vector<Plan> plans) {
    for (Plan& plan : plans) {
        Checked<Response> done = co_await change(visit, std::move(plan));
        if (!done) co_return done;
    }
    co_return edge_http::json_response("true");
}

Checked<json::Value> catalogue_body(const Visit& visit) {
    json::Value form = TRY(read_body(visit.request.body));
    const std::string datacenter = TRY(read_text(form, "Datacenter"));
    if (!datacenter.empty() && lower_case(datacenter) != visit.shared.options.datacenter)
        return refuse(500, "No path to datacenter");
    return form;
}

}  // namespace

Job<Response> register_service(Visit& visit) {
    const json::Value form = CO_TRY(read_body(visit.request.body));
    const Instance given = CO_TRY(read_agent_service(form, visit.agent()));
    Plan plan = [&given, replaces = visit.is_on("replace-existing-checks")](const Directory& all) {
        return plan_service(all, given, replaces);
    };
    co_return co_await change(visit, std::move(plan));
}

Job<Response> deregister_service(Visit& visit) {
    return change(visit, removal_of(visit.agent().node.name, visit.name));
}

Job<Response> maintain_service(Visit& visit) { return maintain(visit, visit.name); }
Job<Response> maintain_node(Visit& visit) { return maintain(visit, ""); }

Job<Response> register_check(Visit& visit) {
    const Agent agent = visit.agent();
    const json::Value form = CO_TRY(read_body(visit.request.body));
    Plan plan = addition_of(CO_TRY(read_agent_check(form, agent)), agent.node, true);
    co_return co_await change(visit, std::move(plan));
}

Job<Response> deregister_check(Visit& visit) {
    return change(visit, removal_of_check(visit.agent().node.name, visit.name));
}

Job<Response> pass_check(Visit& visit) {
    return set_status(visit, health::Status::Passing, visit.parameter("note"));
}
Job<Response> warn_check(Visit& visit) {
    return set_status(visit, health::Status::Warning, visit.parameter("note"));
}
Job<Response> fail_check(Visit& visit) {
    return set_status(visit, health::Status::Critical, visit.parameter("note"));
}

Job<Response> update_check(Visit& visit) {
    const json::Value form = CO_TRY(read_body(visit.request.body));
    const std::string given = CO_TRY(read_text(form, "Status"));
    std::string output = CO_TRY(read_text(form, "Output"));
    const auto status = health::status_named(given);
    if (!status) co_return bad_request("Invalid check status: '" + given + "'");
    co_return co_await set_status(visit, *status, std::move(output));
}

// A service and its checks are one step, so it is never seen as healthy without them.
Job<Response> register_in_catalogue(Visit& visit) {
    const json::Value body = CO_TRY(catalogue_body(visit));
    CatalogueForm form = CO_TRY(read_catalogue(body));
    std::vector<Plan> plans{[&form](const Directory& all) { return plan_node(all, form); }};
    for (CheckForm& one : form.checks) {
        if (form.service && one.service_id == form.service->profile->listed.id)
            form.service->profile->checks.push_back(std::move(one.check));
        else
            plans.push_back(addition_of(std::move(one), form.node, false));
    }
    if (form.service)
        plans.emplace_back([&form](const Directory& all) -> Checked<Edit> {
            Instance given = *form.service;
            const auto members = all.nodes().find(lower_case(form.node.name));
            if (members != all.nodes().end())
                given.profile->node = (*members->second.begin())->profile->node;
            return plan_service(all, given, false);
        });
    co_return co_await change_all(visit, std::move(plans));
}

Job<Response> deregister_from_catalogue(Visit& visit) {
    const json::Value form = CO_TRY(catalogue_body(visit));
    const std::string node = CO_TRY(read_text(form, "Node"));
    const std::string service = CO_TRY(read_text(form, "ServiceID"));
    const std::string check = CO_TRY(read_text(form, "CheckID"));
    if (node.empty()) co_return bad_request("Must provide node");
    std::vector<Plan> plans;
    if (service.empty() && check.empty()) {
        CO_TRY(co_await visit.refresh(visit.patience_ends));
        visit.view.read([&](const names::Copy& copy) {
            const auto members = copy.directory.nodes().find(lower_case(node));
            if (members == copy.directory.nodes().end()) return;
            for (const Instance* one : members->second)
                if (!one->profile->is_node())
                    plans.push_back(removal_of(node, one->profile->listed.id));
        });
    }
    plans.push_back(service.empty() && !check.empty() ? removal_of_check(node, check)
                                                      : removal_of(node, service));
    co_return co_await change_all(visit, std::move(plans));
}

}  // namespace asterias::edge_consul
