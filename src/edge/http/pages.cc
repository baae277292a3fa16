#include "edge/http/pages.h"

#include <algorithm>

#include "edge/shared/users/sight.h"
#include "port/sync.h"

namespace asterias::edge_http {
namespace {

// The body of /livez or /readyz, and whether nothing that was asked for fails.
struct Verdict {
    bool fine = true;
    std::string text;
};
Verdict verdict_of(const std::vector<Check>& checks, const std::vector<std::string>& excluded,
                   std::string_view page, bool verbose) {
    Verdict v;
    for (const auto& check : checks) {
        const bool out = std::ranges::find(excluded, check.name) != excluded.end();
        v.fine &= out || check.trouble.empty();
        v.text += check.trouble.empty() ? "[+]" + check.name + " ok"
                                        : "[-]" + check.name + " failed: " + check.trouble;
        v.text += out ? " (excluded)\n" : "\n";
    }
    for (const auto& name : excluded)
        if (std::ranges::find(checks, name, &Check::name) == checks.end())
            v.text += "there is no check '" + name + "' to exclude\n";
    if (v.fine) return {true, (verbose ? v.text : "") + "ok\n"};
    v.text += std::string(page) + " check failed\n";
    return v;
}

// A page that is made once at a time. The requests that arrive meanwhile share the next one, which
// the first of them makes.
template <typename Page>
class Shared {
public:
    Shared(port::Shard& shard, std::function<port::Task<Page>()> make)
        : shard_(shard), make_(std::move(make)) {}

    port::Task<Page> get() {
        Waiter turn(shard_);
        waiting_.push_back(&turn);
        if (std::exchange(making_, true))
            if (auto page = co_await turn) co_return std::move(*page);
        const auto sharing = std::exchange(waiting_, {});
        Page page = co_await make_();
        for (Waiter* other : sharing)
            if (other != &turn) other->set(page);
        making_ = !waiting_.empty();
        if (making_) waiting_.front()->set(std::nullopt);
        co_return page;
    }

private:
    using Waiter = port::OneShot<std::optional<Page>>;
    port::Shard& shard_;
    const std::function<port::Task<Page>()> make_;
    std::vector<Waiter*> waiting_;
    bool making_ = false;
};
using Checks = Shared<std::vector<Check>>;

port::Task<Response> status_page(std::shared_ptr<Shared<std::string>> status) {
    co_return json_response(co_await status->get());
}

port::Task<Response> checks_page(std::shared_ptr<Checks> checks, const Request& request) {
    std::vector<std::string> excluded;
    for (auto& [name, value] : http::parse_query(request.query_text).value_or(http::Pairs()))
        if (name == "exclude") excluded.push_back(std::move(value));
    const auto made = co_await checks->get();
    const Verdict verdict =
        verdict_of(made, excluded, request.path == "/livez" ? "livez" : "readyz",
                   request.query.contains("verbose"));
    co_return Response{verdict.fine ? 200 : 503, kText, Bytes::copy(verdict.text)};
}

}  // namespace

void add_pages(Door& door, Pages pages) {
    door.add({"/metrics", "GET", Rule::Probe, [print = std::move(pages.metrics)](Request& request) {
                  return at_once({200, "text/plain; version=0.0.4; charset=utf-8",
                                  Bytes::copy(edge::visible_metrics(print(), request.user))});
              }});
    const auto status = std::make_shared<Shared<std::string>>(door.shard(), pages.status);
    const Handler show_status = [status](Request&) { return status_page(status); };
    door.add({"/status", "GET", Rule::Status, show_status});
    door.add({"/v1/admin/status", "GET", Rule::Operator, show_status});
    const auto live = std::make_shared<Checks>(door.shard(), pages.live);
    const auto ready = std::make_shared<Checks>(door.shard(), pages.ready);
    door.add({"/livez", "GET", Rule::Probe, std::bind_front(checks_page, live)});
    const auto node_ready = std::make_shared<Checks>(door.shard(), pages.node_ready);
    const Handler show_ready = [ready, node_ready](Request& request) {
        const auto scope = request.query.find("scope");
        if (scope == request.query.end()) return checks_page(ready, request);
        if (scope->second == "node") return checks_page(node_ready, request);
        return at_once(problem(400, "scope must be node. Without it, every keyspace is checked"));
    };
    for (const char* path : {"/readyz", "/health"})
        door.add({path, "GET", Rule::Probe, show_ready});
}

}  // namespace asterias::edge_http
