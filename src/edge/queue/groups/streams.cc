#include "edge/queue/groups/streams.h"

#include "core/store/well_formed.h"
#include "edge/queue/groups/owners.h"
#include "edge/shared/gateway.h"
#include "wire/errors/kinds.h"

namespace asterias::edge_queue {
namespace {

constexpr size_t kRequestsOfWave = 1024, kMissesMax = 4;

bool is_miss(const kv::Reply& reply) {
    return reply.kind == kv::Reply::Kind::Error && reply.text.view() == kv::kQueueElsewhere;
}

}  // namespace

bool Streams::wants(const execute::Request& request) const {
    return streams_.contains(request.stream) ||
           (has_queue_command(request.command) &&
            (gateway_.queue_group_count() > 0 || concerns_other_owner(request.command)));
}

bool Streams::concerns_other_owner(const kv::Command& whole) const {
    if (!gateway_.has_own_groups()) return false;
    const auto concerns = [this](const kv::Command& one) {
        return one.facet == kv::Facet::Queues &&
               (is_list(one) || owner_of(gateway_, one) != one.facet);
    };
    return concerns(whole) || std::ranges::any_of(whole.batch, concerns);
}

void Streams::execute(execute::Request request, execute::Completion done) {
    const Id id = request.stream;
    send_to_owners(gateway_, request.command);
    const auto [at, is_new] = streams_.try_emplace(id);
    at->second.held.push_back({std::move(request), std::move(done), gateway_.now()});
    if (!is_new) return;
    ++gateway_.held_streams;
    gateway_.shard.post([self = anchor_.weak(), id] {
        if (self.get()) self.get()->begin_wave(id);
    });
}

void Streams::begin_wave(Id id) {
    Stream& stream = streams_.at(id);
    if (stream.held.empty()) {
        streams_.erase(id);
        --gateway_.held_streams;
        return;
    }
    Inquiry inquiry;
    std::vector<queue::Route> cached;
    bool is_cached = true, may_miss = false;
    size_t questions = 0;
    const size_t most = std::min({stream.held.size(), stream.wave_max, kRequestsOfWave});
    for (stream.wave = 0; stream.wave < most;) {
        Held& held = stream.held[stream.wave];
        const kv::Command& command = held.request.command;
        // A command on keys would overtake an earlier request that meets a stale place.
        if (may_miss && !has_queue_command(command)) break;
        may_miss = has_queue_command(command);
        ++stream.wave;
        const Placed& placed = held.placed.emplace(command, inquiry);
        const bool may_guess = placed.is_simple() && held.misses == 0;
        is_cached &= may_guess || placed.answers_needed() == 0;
        if (is_cached && placed.answers_needed() > questions) {
            const auto place = directory_.cached(command.values[0]);
            is_cached = place.has_value();
            if (place) cached.push_back({.places = {*place}});
        }
        questions = std::max(questions, placed.answers_needed());
        if (placed.changes_places()) break;
    }
    if (is_cached) return send_wave(id, cached);
    directory_.look_up(std::move(inquiry),
                       [this, id](const auto& routes, const std::string& error) {
                           error.empty() ? send_wave(id, routes) : refuse_wave(id, error);
                       });
}

// The wave ends before a request whose queue has to be created first, or whose routes are missing.
void Streams::send_wave(Id id, const std::vector<queue::Route>& routes) {
    Stream& stream = streams_.at(id);
    const auto is_ready = [&routes](const Held& held) {
        return held.placed->answers_needed() <= routes.size() &&
               (held.has_created || !held.placed->lacks_queue(held.request.command, routes));
    };
    size_t ready = 0;
    while (ready < stream.wave && is_ready(stream.held[ready]))
        ++ready;
    stream.wave = std::max<size_t>(ready, 1);
    stream.wave_max = 4 * stream.wave;
    Held& first = stream.held.front();
    if (first.placed->answers_needed() > routes.size())
        return refuse_wave(id,
                           "ERR nothing was done: the messages of this transaction have more than "
                           "65536 copies (amqp-transaction-records-max)");
    if (ready == 0) {
        first.has_created = true;
        return directory_.create(first.request.command.values[0],
                                 [this, id](const std::string& error) {
                                     error.empty() ? begin_wave(id) : refuse_wave(id, error);
                                 });
    }
    stream.unanswered = ready + 1;
    for (size_t i = 0; i < ready; ++i)
        send(id, stream.held[i], routes);
    count_answer(id);
}

void Streams::send(Id id, Held& held, std::span<const queue::Route> routes) {
    auto command =
        has_queue_command(held.request.command)
            ? held.placed->place(held.request.command, routes, gateway_.queue_group_count())
            : Result<kv::Command>(held.request.command);
    const Instant since = std::max(held.arrived, streams_.at(id).served);
    const Duration remaining = since + held.request.remaining - gateway_.now();
    if (!command || remaining <= Duration::zero()) {
        const std::string_view why = command ? execute::kOverdue : command.error().context;
        return on_outcome(id, held, {edge::error_of(why), {}});
    }
    execute::Request request{std::move(*command), held.request.demand, remaining, id};
    auto done = [self = anchor_.weak(), id, &held](execute::Outcome outcome) {
        if (self.get()) self.get()->on_outcome(id, held, std::move(outcome));
    };
    if (edge::Feature* next = gateway_.interceptor_of(request, &owner_))
        return next->intercept(std::move(request), std::move(done));
    gateway_.script_sources.execute(std::move(request), std::move(done));
}

// The request has taken effect even if its parcels cannot be carried now. They follow later.
void Streams::on_outcome(Id id, Held& held, execute::Outcome outcome) {
    const Placed& placed = *held.placed;
    held.outcome = std::move(outcome);
    kv::Reply& reply = held.outcome.reply;
    if (is_miss(reply)) return count_answer(id);
    const auto answer = [this, id, &held](const std::string& error) {
        if (held.outcome.evidence.leader && error.empty()) streams_.at(id).served = gateway_.now();
        std::exchange(held.done, nullptr)(std::move(held.outcome));
        count_answer(id);
    };
    if (reply.kind == kv::Reply::Kind::Error || reply.kind == kv::Reply::Kind::Nil ||
        !has_queue_command(held.request.command))
        return answer({});
    // The stored reply to another request with the same ID may have any shape.
    if (held.request.command.op == kv::Op::Batch && reply.kind != kv::Reply::Kind::Array)
        return answer({});
    reply = placed.merge(std::move(reply));
    const size_t steps = placed.redefined.size() + placed.senders.size() + placed.lists.size();
    if (steps == 0) return answer({});
    const Finished one = after_all(steps + 1, answer);
    for (const Group group : placed.redefined)
        directory_.ferry.exchange(group, one);
    for (const Group group : placed.senders)
        directory_.ferry.spread(group, one);
    for (const auto& [at, command] : placed.lists)
        fill_list(held.request.command.op == kv::Op::Batch ? reply.items.at(at) : reply, command,
                  one);
    one({});
}

// `page` outlives the call of `done`. It becomes an error if a group does not answer.
void Streams::fill_list(kv::Reply& page, kv::Command command, Finished done) {
    const bool has_figures = command.number == std::to_underlying(queue::Call::List);
    const size_t groups = has_figures ? gateway_.queue_group_count() : 0;
    const std::vector<kv::Facet> owners = further_owners(gateway_, command);
    const Finished one = after_all(groups + owners.size() + 1, std::move(done));
    command.request = {};
    for (Group group = 1; group <= groups; ++group) {
        if (page.items.empty() || !directory_.ferry.has_keyspace(group)) {
            one({});
            continue;
        }
        command.facet = queue::facet_of(group);
        directory_.ferry.ask(command, [&page, one](kv::Reply figures) {
            if (figures.kind == kv::Reply::Kind::Error)
                page = std::move(figures);
            else
                queue::fill_page(page, std::move(figures));
            one({});
        });
    }
    for (const kv::Facet owner : owners) {
        command.facet = owner;
        directory_.ferry.ask(command, [&page, one, command](kv::Reply rows) {
            if (rows.kind == kv::Reply::Kind::Error)
                page = std::move(rows);
            else if (page.kind != kv::Reply::Kind::Error)
                merge_pages(command, page, std::move(rows));
            one({});
        });
    }
    one({});
}

void Streams::count_answer(Id id) {
    if (--streams_.at(id).unanswered == 0) end_wave(id);
}

// A message for several queues is not sent again after a later request has taken effect, because it
// could follow that request in one of the queues that still exist.
void Streams::end_wave(Id id) {
    Stream& stream = streams_.at(id);
    std::vector<queue::QueueLocation> stale;
    bool is_overtaken = false, is_repeated = false;
    for (size_t i = stream.wave; i-- > 0;) {
        Held& held = stream.held[i];
        if (held.done &&
            (++held.misses > kMissesMax || (is_overtaken && !held.placed->is_simple())))
            std::exchange(held.done, nullptr)(std::move(held.outcome));
        is_overtaken |= !held.done;
        if (!held.done) continue;
        is_repeated |= held.misses > 1;
        stale.insert(stale.end(), held.placed->places.begin(), held.placed->places.end());
    }
    const auto end = stream.held.begin() + static_cast<ptrdiff_t>(stream.wave);
    const auto is_answered = [](const Held& held) { return !held.done; };
    stream.held.erase(std::remove_if(stream.held.begin(), end, is_answered), end);
    if (!stale.empty())
        return directory_.reconcile(stale, is_repeated,
                                    [this, id](const std::string&) { begin_wave(id); });
    gateway_.shard.post([self = anchor_.weak(), id] {
        if (self.get()) self.get()->begin_wave(id);
    });
}

// The error is that of a lookup. The requests have not been sent, so their outcome is known.
void Streams::refuse_wave(Id id, const std::string& error) {
    Stream& stream = streams_.at(id);
    const std::string why =
        errors::is(error, errors::Unknown) ? std::string(execute::kTryAgain) : error;
    stream.unanswered = stream.wave + 1;
    for (size_t i = 0; i < stream.wave; ++i) {
        Held& held = stream.held[i];
        has_queue_command(held.request.command) ? on_outcome(id, held, {edge::error_of(why), {}})
                                                : send(id, held, {});
    }
    count_answer(id);
}

}  // namespace asterias::edge_queue
