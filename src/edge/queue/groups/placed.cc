#include "edge/queue/groups/placed.h"

#include <algorithm>

#include "core/store/well_formed.h"
#include "edge/queue/groups/owners.h"
#include "facet/queue/requests.h"
#include "wire/errors/kinds.h"

namespace asterias::edge_queue {
namespace {

constexpr std::string_view kUsedAfterDeletion =
    "ERR nothing was done: a transaction cannot use a queue after it has deleted that queue. Send "
    "QUEUE.DELETE on its own";

std::span<const kv::Command> commands_of(const kv::Command& whole) {
    return whole.op == kv::Op::Batch ? std::span(whole.batch) : std::span(&whole, 1);
}

bool is_on_queues(const kv::Command& command) { return command.facet == kv::Facet::Queues; }
queue::Call call_of(const kv::Command& command) { return static_cast<queue::Call>(command.number); }

std::optional<queue::Question> question_about(const kv::Command& command) {
    const queue::Call call = call_of(command);
    if (!is_on_queues(command)) return std::nullopt;
    if (queue::is_for_home(call) || call == queue::Call::Create)
        return queue::Question{command.values.at(0)};
    if (call != queue::Call::Publish) return std::nullopt;
    const auto request = queue::read_request(command);
    return request ? std::optional(queue::question_of(request->step, true)) : std::nullopt;
}

bool changes_topology(const kv::Command& command) {
    const queue::Call call = call_of(command);
    return is_on_queues(command) && command.is_write() && call != queue::Call::Publish &&
           (call == queue::Call::Delete || !queue::is_for_home(call));
}

// True if the client may expect to find the messages in other queues as soon as it has the reply.
bool moves_messages(const kv::Command& command) {
    if (call_of(command) != queue::Call::Nack) return call_of(command) == queue::Call::Retry;
    const auto request = queue::read_request(command);
    return request && request->is_dead;
}

constexpr std::string_view kTooManyCopies =
    "ERR nothing was done: the messages of this script have more than 65536 copies "
    "(amqp-transaction-records-max)";

class ScriptPlacer final : public execute::Placer {
public:
    explicit ScriptPlacer(edge::Gateway& gateway) : gateway_(gateway.anchor.weak()) {}

private:
    using Routes = std::map<Bytes, queue::Route>;  // by question

    size_t groups() const { return gateway_.get() ? gateway_.get()->queue_group_count() : 0; }

    kv::Facet owner(const execute::PlacedCall& call) const {
        return gateway_.get() ? owner_of(*gateway_.get(), call.command) : call.command.facet;
    }
    bool is_unplaced(const execute::PlacedCall& call) const {
        return !call.words.empty() && owner(call) == kv::Facet::Queues;
    }
    kv::Command batch_of(std::span<const execute::PlacedCall> calls) const {
        kv::Command batch{.op = kv::Op::Batch};
        for (const execute::PlacedCall& call : calls)
            if (is_unplaced(call)) batch.batch.push_back(call.command);
        return batch;
    }
    Inquiry inquiry_about(std::span<const execute::PlacedCall> calls) const {
        Inquiry inquiry;
        std::ignore = Placed(batch_of(calls), inquiry);
        return inquiry;
    }

    bool knows(std::span<const execute::PlacedCall> calls) const override {
        if (groups() == 0) return true;
        const Inquiry inquiry = inquiry_about(calls);
        return std::ranges::all_of(inquiry.questions(),
                                   [this](const Bytes& one) { return routes_->contains(one); });
    }

    void look_up(std::span<const execute::PlacedCall> calls, Finished done) override {
        if (!gateway_.get()) return done(std::string(execute::kClusterDown));
        Directory& directory = directory_of(*gateway_.get());
        const Inquiry inquiry = inquiry_about(calls);
        const auto take = [known = routes_, questions = inquiry.questions(), done](
                              std::vector<queue::Route> routes, const std::string& error) {
            if (errors::is(error, errors::Unknown)) return done(std::string(execute::kTryAgain));
            if (!error.empty()) return done(error);
            if (routes.size() < questions.size()) return done(std::string(kTooManyCopies));
            for (size_t i = 0; i < questions.size(); ++i)
                (*known)[questions[i]] = std::move(routes[i]);
            done({});
        };
        const auto ask = [&directory, inquiry, take](const std::string&) {
            directory.look_up(inquiry, take);
        };
        if (misses_ == 0) return ask({});
        directory.reconcile(places_, misses_ > 1, ask);
    }

    Result<> place(std::span<execute::PlacedCall> calls) override {
        for (execute::PlacedCall& call : calls)
            if (!call.words.empty() && owner(call) != call.command.facet) {
                call.pieces = {call.command};
                call.pieces[0].facet = owner(call);
            }
        const kv::Command batch = batch_of(calls);
        if (groups() == 0 || batch.batch.empty()) return {};
        Inquiry inquiry;
        Placed placed(batch, inquiry);
        std::vector<queue::Route> routes;
        for (const Bytes& question : inquiry.questions()) {
            const auto found = routes_->find(question);
            if (found == routes_->end())
                return fail(Errc::Unavailable, std::string(kv::kQueueElsewhere));
            routes.push_back(found->second);
        }
        const kv::Command whole = TRY(placed.place(batch, routes, groups()));
        places_ = placed.places;
        std::span<const kv::Command> pieces = whole.batch;
        for (size_t i = 0; execute::PlacedCall & call : calls) {
            if (!is_unplaced(call)) continue;
            const auto own = pieces.first(placed.pieces_of(i++));
            call.pieces.assign(own.begin(), own.end());
            pieces = pieces.subspan(own.size());
        }
        return {};
    }

    bool forgets_after(const kv::Reply& refusal) override {
        if (refusal.text.view() != kv::kQueueElsewhere) return false;
        routes_->clear();
        ++misses_;
        return true;
    }

    edge::Weak<edge::Gateway> gateway_;
    std::shared_ptr<Routes> routes_ = std::make_shared<Routes>();
    std::vector<queue::QueueLocation> places_;  // of the last pieces
    size_t misses_ = 0;
};

}  // namespace

bool has_queue_command(const kv::Command& whole) {
    return std::ranges::any_of(commands_of(whole), is_on_queues);
}

Placed::Placed(const kv::Command& whole, Inquiry& inquiry) : is_batch_(whole.op == kv::Op::Batch) {
    for (const kv::Command& command : commands_of(whole)) {
        std::optional<size_t>& answer = answers_.emplace_back();
        if (const auto question = question_about(command)) answer = inquiry.add(*question);
        if (answer) answers_needed_ = std::max(answers_needed_, *answer + 1);
        if (!is_on_queues(command)) continue;
        is_simple_ = !is_batch_ && queue::is_for_home(call_of(command));
        changes_places_ |= is_batch_ || changes_topology(command) || moves_messages(command);
    }
}

bool Placed::lacks_queue(const kv::Command& whole, std::span<const queue::Route> routes) const {
    return is_on_queues(whole) && call_of(whole) == queue::Call::Put &&
           routes[answers_.front().value()].places.empty();
}

// A queue that a transaction creates stays at the owner, where its later commands find it.
void Placed::place_on_queue(kv::Command& command, const queue::Route& route, size_t groups) {
    const queue::Call call = call_of(command);
    if (call == queue::Call::Create && !is_batch_) command.number2 = queue::placed_among(groups);
    if (route.places.empty()) return;
    const queue::QueueLocation place = route.places.front();
    if (place.group != kOwner && changes_topology(command)) redefined.insert(place.group);
    if (call == queue::Call::Create) return;
    if (moves_messages(command)) senders.insert(place.group);
    places.push_back(place);
    command.facet = queue::facet_of(place.group);
    // A transaction may delete a queue of the owner and create it again, under another id.
    if (!is_batch_ || place.group != kOwner) command.number2 = static_cast<int64_t>(place.queue);
}

void Placed::place_message(const kv::Command& command, const queue::Route& route,
                           std::vector<kv::Command>& pieces) {
    std::map<Group, queue::Targets> of_group;
    for (const queue::QueueLocation& place : route.places) {
        of_group[place.group].queues.push_back(place.queue);
        places.push_back(place);
    }
    for (const auto& [group, targets] : of_group) {
        kv::Command& piece =
            pieces.emplace_back(queue::command_in(group, queue::Call::Publish, command.values));
        piece.number2 = queue::kRouted;
        piece.values.push_back(queue::encode(targets));
    }
}

Result<kv::Command> Placed::place(const kv::Command& whole, std::span<const queue::Route> routes,
                                  size_t groups) {
    std::vector<kv::Command> pieces;
    std::set<uint64_t> deleted;
    bool are_routes_stale = false;  // an earlier command may have changed the topology
    for (size_t i = 0; const kv::Command& command : commands_of(whole)) {
        const std::optional<size_t> answer = answers_[i++];
        const queue::Call call = call_of(command);
        const size_t before = pieces.size();
        const bool has_places = answer && !routes[*answer].places.empty();
        if (has_places && call == queue::Call::Publish && !are_routes_stale)
            place_message(command, routes[*answer], pieces);
        else
            pieces.push_back(command);
        if (answer && call != queue::Call::Publish) {
            const queue::QueueLocation place =
                has_places ? routes[*answer].places[0] : queue::QueueLocation();
            if (place.group != kOwner && deleted.contains(place.queue))
                return fail(Errc::InvalidArgument, std::string(kUsedAfterDeletion));
            if (call == queue::Call::Delete) deleted.insert(place.queue);
            place_on_queue(pieces.back(), routes[*answer], groups);
            are_routes_stale |= !has_places && call == queue::Call::Put;
        } else if (is_on_queues(command) &&
                   (call == queue::Call::SetPolicy || call == queue::Call::DeletePolicy ||
                    (call == queue::Call::Publish && are_routes_stale))) {
            senders.insert(kOwner);
        }
        if (is_on_queues(command) && is_list(command)) lists.emplace_back(pieces_.size(), command);
        are_routes_stale |= changes_topology(command);
        if (command.op != kv::Op::IfVersion) pieces_.push_back(pieces.size() - before);
    }
    is_wrapped_ = !is_batch_ && pieces.size() > 1;
    kv::Command placed = is_batch_ ? whole : kv::Command{.op = kv::Op::Batch};
    if (is_batch_ || is_wrapped_)
        placed.batch = std::move(pieces);
    else
        placed = std::move(pieces.front());
    placed.request = whole.request;
    placed.trace = whole.trace;
    placed.fence = whole.fence;
    return placed;
}

kv::Reply Placed::merge(kv::Reply reply) const {
    if ((!is_batch_ && !is_wrapped_) || reply.kind != kv::Reply::Kind::Array) return reply;
    kv::Reply merged = kv::Reply::list();
    size_t next = 0;
    for (const size_t count : pieces_) {
        // The stored reply to a named request may have come from another route.
        if (next + count > reply.items.size()) break;
        kv::Reply& sum = merged.items.emplace_back(std::move(reply.items[next++]));
        for (size_t i = 1; i < count; ++i)
            sum.integer += reply.items[next++].integer;
    }
    merged.items.resize(pieces_.size(), kv::Reply::number(0));
    return is_wrapped_ ? std::move(merged.items.front()) : merged;
}

std::unique_ptr<execute::Placer> make_script_placer(edge::Gateway& gateway) {
    return std::make_unique<ScriptPlacer>(gateway);
}

}  // namespace asterias::edge_queue
