// What the port says of the cluster, and the login.
#include <algorithm>

#include "edge/etcd/services.h"
#include "edge/shared/gateway.h"
#include "wire/json/writer.h"

namespace asterias::edge_etcd {
namespace {

// Kubernetes asks for the progress of watches only from this version on.
constexpr std::string_view kServerVersion = "3.5.13", kClusterVersion = "3.5.0";

etcd::Text text_of(std::string_view text) { return {Bytes::copy(text)}; }

// A node that has never had an etcd port has no URL for clients.
etcd::MemberListResponse members_of(const Parts& parts) {
    const std::string scheme = parts.options.needs_tls() ? "https://" : "http://";
    const auto& announced = parts.backend.directory().nodes;
    etcd::MemberListResponse response;
    for (const edge::Layout::Node& node : parts.gateway.about.layout().nodes) {
        const auto url = [&](uint64_t port) {
            return text_of(scheme +
                           port::Address{node.redis.host, static_cast<uint16_t>(port)}.describe());
        };
        etcd::Member member{
            node.id.value, text_of("node-" + to_string(node.id)), {url(node.peer_port)}};
        const auto known = std::ranges::find(announced, node.id.value, &etcd::Announcement::node);
        if (node.id.value == parts.gateway.about.node)
            member.client_urls = {url(parts.backend.port())};
        else if (known != announced.end())
            member.client_urls = {url(known->port)};
        response.members.push_back(std::move(member));
    }
    return response;
}

// Without a leader, the term and the index are those of the last answer.
etcd::StatusResponse status_of(const Answered<etcd::Stepped>& read,
                               const execute::Evidence& evidence) {
    etcd::StatusResponse status{.version = text_of(kServerVersion),
                                .raft_index = evidence.index.value,
                                .raft_term = evidence.term.value,
                                .raft_applied_index = evidence.index.value};
    if (!read) {
        status.errors = {text_of(read.error().message)};
        return status;
    }
    status.leader = evidence.leader.value;
    status.db_size = etcd::decode<etcd::Size>(read->message).value_or(etcd::Size()).bytes;
    status.db_size_in_use = status.db_size;
    return status;
}

// `action` receives the error of a read through the leader, or a status that is Ok.
template <typename Action>
void probe(Call& call, Action action) {
    call.parts().backend.step(etcd::Step::Revision, etcd::Effect::Reads, {},
                              [self = call.weak(), action](const Answered<etcd::Stepped>& read) {
                                  if (self.get())
                                      action(*self.get(), read ? Status() : read.error());
                              });
}

}  // namespace

// Without a leader it answers what the node has read last.
void serve_members(Call& call, const Bytes&) {
    call.parts().backend.read_directory(
        [self = call.weak()](const Answered<etcd::Directory>&) {
            if (Call* same = self.get()) same->answer(0, etcd::encode(members_of(same->parts())));
        },
        Backend::Patience::Brief);
}

void serve_status(Call& call, const Bytes&) {
    call.parts().backend.step(
        etcd::command_of(etcd::Step::Size, etcd::Effect::Reads),
        [self = call.weak()](const Answered<etcd::Stepped>& read) {
            Call* same = self.get();
            if (!same) return;
            const Backend& backend = same->parts().backend;
            same->answer(backend.revision(), etcd::encode(status_of(read, backend.evidence())));
        },
        Backend::Patience::Brief);
}

// A full disk or quota refuses writes only while it is full, so no alarm is ever raised.
void serve_alarm(Call& call, const Bytes& bytes) {
    const auto request = read_request<etcd::AlarmRequest>(call, bytes);
    if (!request) return;
    if (request->action != etcd::AlarmRequest::Action::Get)
        return call.fail({Code::Unimplemented, "asterias has no alarms: run asterias why"});
    pass_on(call, etcd::Step::Revision, etcd::Effect::Reads, {});
}

void serve_authenticate(Call& call, const Bytes& bytes) {
    const auto request = read_request<etcd::AuthenticateRequest>(call, bytes);
    if (!request) return;
    call.parts().access.log_in(
        call.peer(), request->name.str(), request->password.str(),
        call.then<std::string>([](Call& same, const std::string& token) {
            const etcd::AuthenticateResponse response{.token = text_of(token)};
            same.answer(same.parts().backend.revision(), etcd::encode(response));
        }));
}

void serve_health_check(Call& call, const Bytes&) {
    probe(call, [](Call& same, const Status& status) {
        using State = etcd::HealthCheckResponse::State;
        const State state = status.code == Code::Ok ? State::Serving : State::NotServing;
        same.send_bare(etcd::encode(etcd::HealthCheckResponse{state}));
        same.done();
    });
}

void serve_health_page(Call& call, const Bytes&) {
    probe(call, [](Call& same, const Status& status) {
        const bool is_healthy = status.code == Code::Ok;
        const auto page = json::Object()
                              .add("health", is_healthy ? "true" : "false")
                              .add("reason", status.message);
        same.answer_page(is_healthy ? 200 : 503, "application/json", page.text());
    });
}

void serve_live_page(Call& call, const Bytes&) { call.answer_page(200, "text/plain", "ok\n"); }

void serve_version_page(Call& call, const Bytes&) {
    const auto page =
        json::Object().add("etcdserver", kServerVersion).add("etcdcluster", kClusterVersion);
    call.answer_page(200, "application/json", page.text());
}

}  // namespace asterias::edge_etcd
