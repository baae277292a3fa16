// The member list, and the health of the node.
#include <algorithm>

#include "edge/etcd/services.h"
#include "edge/shared/gateway.h"
#include "wire/json/writer.h"

namespace asterias::edge_etcd {
namespace {

etcd::Text text_of(std::string_view text) { return {Bytes::copy(text)}; }

// A node that has never had an etcd port has no URL for clients.
etcd::MemberListResponse members_of(const EtcdParts& parts) {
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

// `action` receives the error of a read through the leader, or a status that is Ok.
template <typename Action>
void probe(EtcdCall& call, Action action) {
    call.parts().backend.step(etcd::Step::Revision, etcd::Effect::Reads, {},
                              [self = call.weak(), action](const Answered<etcd::Stepped>& read) {
                                  if (self.get())
                                      action(*self.get(), read ? Status() : read.error());
                              });
}

// `reason` is empty if the node is healthy.
void answer_health(EtcdCall& call, const std::string& reason) {
    const auto page =
        json::Object().add("health", reason.empty() ? "true" : "false").add("reason", reason);
    call.answer_page(reason.empty() ? 200 : 503, "application/json", page.text());
}

}  // namespace

// Without a leader it answers what the node has read last.
void serve_members(EtcdCall& call, const Bytes&) {
    call.parts().backend.read_directory(
        [self = call.weak()](const Answered<etcd::Directory>&) {
            if (EtcdCall* same = self.get())
                same->answer(0, etcd::encode(members_of(same->parts())));
        },
        Backend::TimeoutKind::Brief);
}

void serve_health_check(EtcdCall& call, const Bytes&) {
    probe(call, [](EtcdCall& same, const Status& status) {
        using State = etcd::HealthCheckResponse::State;
        const State state = status.code == Code::Ok ? State::Serving : State::NotServing;
        same.send_bare(etcd::encode(etcd::HealthCheckResponse{state}));
        same.done();
    });
}

// Liveness probes send serializable=true, so that a node without a majority is not restarted.
void serve_health_page(EtcdCall& call, const Bytes&) {
    const auto has = [query = http::parse_query(call.query()).value_or(http::Pairs())](
                         std::string_view name, std::string_view value) {
        return std::ranges::any_of(
            query, [&](const auto& one) { return one.first == name && one.second == value; });
    };
    const bool needs_leader = !has("serializable", "true"),
               needs_space = !has("exclude", "NOSPACE");
    if (!needs_leader && !needs_space) return answer_health(call, {});
    call.parts().backend.step(
        etcd::command_of(etcd::Step::Size, etcd::Effect::Reads),
        [self = call.weak(), needs_leader, needs_space](const Answered<etcd::Stepped>& read) {
            EtcdCall* same = self.get();
            if (!same) return;
            if (!read) return answer_health(*same, needs_leader ? read.error().message : "");
            answer_health(*same,
                          needs_space && !size_in(*read).alarms.empty() ? "ALARM NOSPACE" : "");
        },
        needs_leader ? Backend::TimeoutKind::Usual : Backend::TimeoutKind::Brief);
}

// etcd answers "ok", but released versions have answered JSON, which clients may parse.
void serve_ready_page(EtcdCall& call, const Bytes&) {
    probe(call, [](EtcdCall& same, const Status& status) { answer_health(same, status.message); });
}

void serve_live_page(EtcdCall& call, const Bytes&) { call.answer_page(200, "text/plain", "ok\n"); }

void serve_version_page(EtcdCall& call, const Bytes&) {
    const auto page =
        json::Object().add("etcdserver", kServerVersion).add("etcdcluster", kClusterVersion);
    call.answer_page(200, "application/json", page.text());
}

}  // namespace asterias::edge_etcd
