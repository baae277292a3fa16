#include "edge/kafka/rights/changes.h"

#include "edge/shared/gateway.h"

namespace asterias::edge_kafka {

Fault check_users_access(Exchange& exchange, Action action) {
    if (!exchange.parts.logins.directory())
        return {Code::SecurityDisabled, "this node cannot store users"};
    if (exchange.permits(action)) return {};
    return {Code::ClusterAuthorizationFailed,
            "this user needs the role admin, or an ACL on the cluster"};
}

port::Task<Fault> edit_users(Exchange& exchange, std::vector<users::Edit> edits) {
    KafkaParts& parts = exchange.parts;
    const Line& line = *exchange.line;
    const rights::Subject without_acls{exchange.subject().rules};
    users::Change change{.edits = std::move(edits),
                         .is_allowed_by_acl = !without_acls.may(Action::AlterUsers)};
    // The wait ends early if the door closes, so the callback may outlive this task.
    const auto outcome = std::make_shared<Result<size_t>>(
        fail(Errc::Timeout, "this node is stopping; the change may or may not take effect"));
    Wait wait(parts.kafka_notifications);
    const edge::Anchor<Wait> anchor(wait);
    parts.gateway.options.guard->change(
        parts.gateway.shard, parts.logins.actor(*line.user, line.peer), std::move(change),
        [outcome, waiting = anchor.weak()](Result<size_t> result) {
            *outcome = std::move(result);
            if (waiting.get()) waiting.get()->wake();
        });
    co_await wait.until(exchange.now() + kRequestTimeMax);
    const Result<size_t>& stored = *outcome;
    if (stored) co_return Fault();
    parts.gateway.recorder.count_refusal(stored.error().context);
    switch (stored.error().code) {
        case Errc::InvalidArgument:
            co_return Fault{Code::InvalidRequest, stored.error().context};
        case Errc::Conflict:
        case Errc::Limit:
            co_return Fault{Code::PolicyViolation, stored.error().context};
        case Errc::Timeout:
        case Errc::Unavailable:
        case Errc::Closed:
            co_return Fault{Code::RequestTimedOut, stored.error().context};
        default:
            co_return Fault{Code::UnknownServerError, stored.error().context};
    }
}

}  // namespace asterias::edge_kafka
