#include "edge/s3/rules_route.h"

#include "edge/http/api.h"
#include "edge/s3/call.h"
#include "edge/s3/lifecycle/document.h"
#include "edge/shared/gateway.h"

namespace asterias::edge_s3 {
namespace {

// The references outlive the task.
port::Task<edge_http::Response> serve_rules(edge_http::Calls& calls, edge_http::Request& request) {
    using Kind = file::Document::Kind;
    if (auto refusal = edge_http::check_query(request, {"bucket"})) co_return std::move(*refusal);
    const std::string bucket = request.query["bucket"];
    if (!file::is_bucket_name(bucket))
        co_return edge_http::problem(400, "ERR the parameter bucket takes the name of a bucket");
    edge::Files& files = edge::files_of(calls.gateway());
    const auto settings = checked(co_await files.current_settings(bucket));
    if (!settings) co_return edge_http::problem(503, "TRYAGAIN " + settings.error().message);
    const edge::Access access(request.user, request.peer,
                              files.shard().clock().wall().millis() / 1000);
    const auto shown = [&](Kind kind, Action action) -> std::optional<std::string> {
        if (access.decide(*settings, {action, bucket, "", true}, {}) <
            edge::Access::Verdict::ByRules)
            return std::nullopt;
        const std::string_view text = settings->text_of(kind);
        if (kind != Kind::Lifecycle || text.empty()) return std::string(text);
        return lifecycle_document(file::lifecycle_in(text).rules).finish();
    };
    const auto policy = shown(Kind::Policy, Action::GetBucketPolicy);
    const auto lifecycle = shown(Kind::Lifecycle, Action::GetLifecycleConfiguration);
    const auto cors = shown(Kind::Cors, Action::GetBucketCORS);
    if (!policy && !lifecycle && !cors) {
        const edge::Logins logins(files.shard(), calls.gateway().options.guard, "http");
        logins.record_refusal(request.peer, {"key", "toplevel", bucket + "/",
                                             std::string(request.user.shown_name())});
        co_return edge_http::problem(403, "NOPERM this user may not read the rules of the bucket");
    }
    if (settings->is_missing) co_return edge_http::problem(404, "NOTFOUND there is no such bucket");
    co_return edge_http::json_response(
        json::Object().add("policy", policy).add("lifecycle", lifecycle).add("cors", cors).text());
}

}  // namespace

void add_rules_route(edge_http::Api& api) { api.add("/v1/file/rules", "GET", serve_rules); }

}  // namespace asterias::edge_s3
