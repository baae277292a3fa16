#include "edge/queue/delivery/mover.h"

#include "base/text.h"

namespace asterias::edge_delivery {
namespace {

Counter& outcome_counter(Registry& registry, const std::string& outcome) {
    return registry.counter("asterias_delivery_messages_total",
                            "Messages that this node took for deliveries, by their outcome.",
                            "outcome=\"" + outcome + "\"");
}

}  // namespace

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
          "Times that the feed of a delivery could not continue from its cursor.")) {}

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
