#include "edge/queue/delivery/mover.h"

#include <algorithm>
#include <charconv>

#include "base/text.h"
#include "edge/shared/request.h"
#include "service/names/view.h"

namespace asterias::edge_delivery {
namespace {

constexpr int64_t kRetryAfterSecondsMax = 3600;

Counter& outcome_counter(Registry& registry, const std::string& outcome) {
    return registry.counter("asterias_delivery_messages_total",
                            "Messages that this node took for deliveries, by their outcome.",
                            "outcome=\"" + outcome + "\"");
}

}  // namespace

int64_t status_of(const kv::Reply& response) {
    return response.items.empty() ? 0 : response.items[0].integer;
}

std::optional<Duration> retry_after_of(const kv::Reply& response) {
    if (status_of(response) == 0) return std::nullopt;
    const kv::Reply& headers = response.items[1];
    for (size_t i = 0; i + 1 < headers.items.size(); i += 2) {
        if (!edge::is(headers.items[i].text, "retry-after")) continue;
        const std::string_view text = headers.items[i + 1].text.view();
        int64_t number = 0;
        if (std::from_chars(text.begin(), text.end(), number).ptr == text.end() && number > 0)
            return seconds(std::min(number, kRetryAfterSecondsMax));
    }
    return std::nullopt;
}

std::string failure_in(const kv::Reply& response) {
    const int64_t status = status_of(response);
    return status ? "the status " + std::to_string(status) : without_controls(response.text.view());
}

bool fits_header(std::string_view value) {
    return !value.empty() && value.size() <= 255 &&
           std::ranges::all_of(value, [](char c) { return c >= ' ' && c <= '~'; });
}

Figures::Figures(Registry& registry)
    : acknowledged(outcome_counter(registry, "acknowledged")),
      failed(outcome_counter(registry, "failed")),
      rejected(outcome_counter(registry, "rejected")),
      untried(outcome_counter(registry, "untried")),
      events(registry.counter(
          "asterias_delivery_events_total",
          "Events of change feeds that this node put into the queues of deliveries.")),
      gaps(registry.counter(
          "asterias_delivery_gaps_total",
          "Times that a delivery could not continue from its position in a feed or a topic.")) {}

Mover::Mover(MoverParts parts) : parts_(std::move(parts)), pause_timer_(parts_.gateway.shard) {}

Mover::~Mover() {
    if (give_up_) give_up_();
}

void Mover::stop() {
    is_stopped_ = true;
    pause_timer_.cancel();
    if (give_up_) give_up_();
}

edge::GiveUp Mover::ask_all(std::vector<resp::Request> commands, Then then) {
    edge::Call call;
    call.transaction = commands.size() > 1;
    call.door = "delivery";
    // Real user names contain no space, so no ACL change can affect this internal user.
    call.user.name = "delivery " + parts_.name;
    call.commands = std::move(commands);
    ++commands_;
    auto finish = [self = anchor_.weak(), next = std::move(then)](const kv::Reply& reply) mutable {
        Mover* mover = self.get();
        if (!mover) return;
        --mover->commands_;
        if (next) next(reply);
        if (mover->has_ended()) std::function(mover->parts_.on_end)();
    };
    return parts_.gateway.run(
        std::move(call),
        [&shard = parts_.gateway.shard, last = std::move(finish)](edge::Answer answer) mutable {
            shard.post(
                [reply = std::move(answer.reply), run = std::move(last)]() mutable { run(reply); });
        });
}

edge::GiveUp Mover::ask(resp::Request command, Then then) {
    std::vector<resp::Request> commands;
    commands.push_back(std::move(command));
    return ask_all(std::move(commands), std::move(then));
}

void Mover::await(resp::Request command, Then then) {
    give_up_ = ask(std::move(command), std::move(then));
}

void Mover::pause(std::string what, std::string next) {
    if (!may_go_on()) return;
    trouble_what_ = std::move(what);
    trouble_next_ = std::move(next);
    pause_timer_.start(trouble_.add_failure(parts_.gateway.now()), [this] { start(); });
}

void Mover::pause(const kv::Reply& error) {
    pause("is stalled: " + without_controls(error.text.view()),
          "The delivery resumes by itself when this cause is removed. To see its rule, run "
          "asterias service deliver " +
              parts_.name + ".");
}

void Mover::recover() { trouble_.reset(); }

bool Mover::has_service() const {
    return parts_.gateway.about.names->read([this](const names::Copy& copy) {
        names::Path path;
        if (!path.append(rule_.service) || !copy.directory.resolve(path)) return false;
        const names::Service* service = copy.directory.service(path.view());
        return service && !service->healthy.empty();
    });
}

admin::Finding Mover::no_instance() const {
    return finding(admin::FindingCode::DeliveryNoInstance,
                   "waits, because " + rule_.service + " has no healthy instance",
                   "Start the service. Run asterias service find " + rule_.service +
                       " --all to see its instances.");
}

api::DeliveryCall Mover::call_with(const Bytes& body) const {
    return {{.service = rule_.service,
             .method = rule_.method,
             .path = rule_.path,
             .body = body,
             .timeout = rule_.timeout}};
}

edge::Span Mover::begin_span(api::DeliveryCall& call, std::string_view parent,
                             std::string_view state, uint64_t attempt) const {
    edge::Span span =
        parts_.gateway.tracer.begin(trace::Kind::Consumer, trace::read_context(parent, state));
    if (!span) return span;
    span.set("asterias.delivery.name", parts_.name);
    span.set("asterias.delivery.attempt", static_cast<int64_t>(attempt));
    call.header.emplace_back("traceparent", span.context().traceparent());
    if (const std::string& own = span.context().state; !own.empty())
        call.header.emplace_back("tracestate", own);
    return span;
}

admin::Finding Mover::finding(admin::FindingCode code, const std::string& what,
                              std::string next) const {
    return {code, NodeId(parts_.gateway.about.node),          {},
            {},   "the delivery " + parts_.name + " " + what, std::move(next)};
}

void Mover::add_findings(std::vector<admin::Finding>& all) const {
    if (trouble_.has_lasted(parts_.gateway.now()))
        all.push_back(finding(admin::FindingCode::DeliveryStalled, trouble_what_, trouble_next_));
}

}  // namespace asterias::edge_delivery
