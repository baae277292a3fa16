#include "edge/queue/delivery/courier.h"

#include <algorithm>
#include <charconv>

#include "base/hash.h"
#include "base/text.h"
#include "facet/route/api.h"
#include "wire/errors/kinds.h"
#include "wire/json/json.h"

namespace asterias::edge_delivery {
namespace {

constexpr Duration kTakeWait = seconds(60);
constexpr uint64_t kFailuresReported = 5;
constexpr Duration kFailureRemembered = seconds(600);
constexpr int64_t kRetryAfterSecondsMax = 3600;

// These HTTP statuses blame the message itself. Others, such as 404, may end with a deployment.
bool is_hopeless(int64_t status) {
    return status == 400 || status == 413 || status == 415 || status == 422;
}

std::optional<Duration> retry_after_of(const kv::Reply& headers) {
    for (size_t i = 0; i + 1 < headers.items.size(); i += 2) {
        if (!edge::is(headers.items[i].text, "retry-after")) continue;
        const std::string_view text = headers.items[i + 1].text.view();
        int64_t number = 0;
        if (std::from_chars(text.begin(), text.end(), number).ptr == text.end() && number > 0)
            return seconds(std::min(number, kRetryAfterSecondsMax));
    }
    return std::nullopt;
}

bool fits_header(std::string_view value) {
    return !value.empty() && value.size() <= 255 &&
           std::ranges::all_of(value, [](char c) { return c >= ' ' && c <= '~'; });
}

}  // namespace

bool Courier::has_service() const {
    return parts_.gateway.about.names->read([this](const names::Copy& copy) {
        names::Path path;
        if (!path.append(rule_.service) || !copy.directory.resolve(path)) return false;
        const names::Service* service = copy.directory.service(path.view());
        return service && !service->healthy.empty();
    });
}

// Waits for an instance. Watches all service names, because this name may link to another one.
void Courier::await_service() {
    recover();
    watcher_.emplace(*parts_.gateway.about.names, "",
                     [this] { look_.start(Duration(), [this] { start(); }); });
}

void Courier::start() {
    watcher_.reset();
    // After a failure, deliver one message at a time until a delivery succeeds.
    const size_t places = is_troubled() ? 1 : rule_.concurrency;
    if (!may_go_on() || is_taking_ || held_.size() >= places) return;
    if (!has_service()) return await_service();
    is_taking_ = true;
    // After a failure the wait is short, because an empty queue also counts as recovery.
    await(api::QueueTake{.queue = rule_.queue,
                         .count = places - held_.size(),
                         .lease = rule_.lease,
                         .wait = is_troubled() ? Duration(seconds(2)) : kTakeWait},
          [this](const kv::Reply& messages) { take(messages); });
}

void Courier::take(const kv::Reply& messages) {
    is_taking_ = false;
    if (is_error(messages)) return pause(messages);
    if (messages.items.empty()) recover();
    for (const kv::Reply& item : messages.items) {
        const auto message = kv::from_reply<api::QueueMessage>(item);
        const Bytes receipt = message.receipt.value_or(Bytes());
        if (is_stopped()) {
            ask(give_back_untried(receipt));
            continue;
        }
        const auto held = held_.emplace(held_.end(), receipt.compact(), parts_.gateway.shard);
        prolong_later(held);
        ask(call_for(message, held->span),
            [this, held](const kv::Reply& reply) { settle(held, reply); });
    }
    start();
}

resp::Request Courier::call_for(const api::QueueMessage& message, edge::Span& span) const {
    // A restore can reuse the ID of a lost message. The body's hash keeps the keys distinct.
    const std::string key = parts_.name + "-" + std::to_string(message.id) + "-" +
                            std::to_string(stable_hash(message.body.view()));
    api::DeliveryCall call{{.service = rule_.service,
                            .method = rule_.method,
                            .path = rule_.path,
                            .body = message.body,
                            .timeout = rule_.timeout}};
    const auto add_header = [&call](std::string_view literal, const std::string& value) {
        if (fits_header(value)) call.header.emplace_back(Bytes::literal(literal), value);
    };
    const json::Value properties = json::parse_or_null(message.properties.view());
    add_header("Idempotency-Key", key);
    add_header("Delivery-Attempt", std::to_string(message.deliveries));
    add_header("Content-Type", properties.string("content_type"));
    add_header("Content-Encoding", properties.string("content_encoding"));
    const json::Value& headers = properties["headers"];
    span = parts_.gateway.tracer.begin(trace::Kind::Consumer,
                                       trace::read_context(headers.string(trace::kParentHeader),
                                                           headers.string(trace::kStateHeader)));
    if (!span) return call;
    span.describe_message("process", rule_.queue);
    span.set("messaging.message.id", std::to_string(message.id));
    span.set("asterias.delivery.name", parts_.name);
    span.set("asterias.delivery.attempt", static_cast<int64_t>(message.deliveries));
    add_header("traceparent", span.context().traceparent());
    if (const std::string& state = span.context().state; !state.empty())
        call.header.emplace_back("tracestate", state);
    return call;
}

void Courier::prolong_later(HeldIterator held) {
    held->renewal.start(rule_.lease / 4, [this, held] {
        ask(api::QueueExtend{rule_.queue, held->receipt, rule_.lease});
        prolong_later(held);
    });
}

// The message stays in held_ until the queue has answered, which limits the commands in flight.
void Courier::settle(HeldIterator held, const kv::Reply& response) {
    held->renewal.cancel();
    if (response.items.empty())
        held->span.fail_with(response.text.view());
    else if (const int64_t status = response.items[0].integer; status / 100 != 2)
        held->span.fail(std::to_string(status));
    ask(verdict_on(held->receipt, response), [this, held](const kv::Reply& reply) {
        held_.erase(held);
        // After an error, the lease expires by itself and the message is delivered again.
        if (is_error(reply) && !errors::is(reply, errors::NoLease)) pause(reply);
        start();
    });
}

resp::Request Courier::give_back_untried(const Bytes& receipt) {
    parts_.figures.untried.add();
    return api::QueueNack{.queue = rule_.queue, .receipt = receipt, .is_untried = true};
}

resp::Request Courier::verdict_on(const Bytes& receipt, const kv::Reply& response) {
    if (errors::is(response, errors::TryAgain, errors::Limit)) {
        pause(
            "cannot call " + rule_.service + ": " + without_controls(response.text.view()),
            "The messages wait in the queue, and use up no attempts. Run asterias service stats " +
                rule_.service + ".");
        return give_back_untried(receipt);
    }
    recover();
    const int64_t status = response.items.empty() ? 0 : response.items[0].integer;
    if (status / 100 == 2) {
        failures_ = 0;
        parts_.figures.acknowledged.add();
        return api::QueueAck{rule_.queue, receipt};
    }
    ++failures_;
    failed_at_ = parts_.gateway.now();
    last_failure_ =
        status ? "the status " + std::to_string(status) : without_controls(response.text.view());
    api::QueueNack nack{.queue = rule_.queue, .receipt = receipt, .is_dead = is_hopeless(status)};
    (nack.is_dead ? parts_.figures.rejected : parts_.figures.failed).add();
    if (!nack.is_dead && status != 0) nack.delay = retry_after_of(response.items[1]);
    return nack;
}

void Courier::add_findings(std::vector<admin::Finding>& all) const {
    if (!has_service())
        return all.push_back(finding(admin::FindingCode::DeliveryNoInstance,
                                     "waits, because " + rule_.service + " has no healthy instance",
                                     "Start the service. Run asterias service find " +
                                         rule_.service + " --all to see its instances."));
    Mover::add_findings(all);
    if (failures_ >= kFailuresReported && parts_.gateway.now() - failed_at_ < kFailureRemembered)
        all.push_back(finding(
            admin::FindingCode::DeliveryFailing,
            "has failed " + std::to_string(failures_) + " times in a row, most recently with " +
                last_failure_,
            "Read the log of " + rule_.service +
                ". To set such messages aside as dead letters, give their queue a limit with "
                "asterias queue create NAME --attempts N."));
}

}  // namespace asterias::edge_delivery
