// The calls of queues and topics in a ScriptAttempt.
#include "core/transaction/participant.h"
#include "service/transaction/script_attempt.h"

namespace asterias::txn {
namespace {

constexpr size_t kStalePlacesMost = 4;

// Locks the collection of a facet, and changes nothing.
kv::Command touch_of_store() { return {.op = kv::Op::Exists, .keys = {kv::kFacetKey}}; }

kv::Reply reply_with(std::string_view error) {
    return {kv::Reply::Kind::Error, 0, Bytes::copy(error), {}};
}

}  // namespace

// A call that follows a guess may be one that the script would never make. So after an error, half
// of those calls are left out. `script` outlives the task.
port::Task<ScriptAttempt::Failure> ScriptAttempt::answer_calls(across::RemoteScript& script) {
    if (footprint_.placers.empty()) {
        execute::ScriptGateway* gateway = *exchange_.router().script_gateway;
        if (!gateway) co_return kv::Reply::error(execute::kClusterDown);
        footprint_.placers =
            gateway->placers_for(transaction_.stream.value, transaction_.command.request);
    }
    std::vector<execute::PlacedCall> calls;
    for (const auto& [command, words] : script.calls())
        calls.push_back({command, words});
    has_stale_replies_ = false;
    for (size_t stale_places = 0;;) {
        std::vector<kv::Reply> replies;
        Failure failure = co_await look_up(calls);
        if (!failure) failure = place(calls);
        if (!failure) failure = co_await lock_facets(calls);
        if (!failure) failure = co_await prepare_calls(calls, replies);
        if (!failure) {
            script.answer(std::move(replies));
            co_return std::nullopt;
        }
        const auto forgets = [&failure](const auto& one) { return one->forgets_after(*failure); };
        if (std::ranges::any_of(footprint_.placers, forgets) && ++stale_places <= kStalePlacesMost)
            continue;
        const size_t certain = has_stale_replies_ ? 1 : script.certain_calls();
        if (is_transient(*failure) || has_failed_to_lock_ || calls.size() <= certain)
            co_return failure;
        calls.resize(certain + (calls.size() - certain) / 2);
    }
}

// `calls` outlive the task, as in the functions below.
port::Task<ScriptAttempt::Failure> ScriptAttempt::look_up(
    std::span<const execute::PlacedCall> calls) {
    for (const auto& placer : footprint_.placers) {
        if (placer->knows(calls)) continue;
        if (Failure failure = co_await unlock_facets()) co_return failure;
        Exchange::Start start = [&placer, calls](execute::Completion done) {
            placer->look_up(calls, [then = std::make_shared<execute::Completion>(std::move(done))](
                                       const std::string& error) {
                (*then)({error.empty() ? kv::Reply::ok() : reply_with(error), {}});
            });
        };
        execute::Outcome outcome = co_await exchange_.wait_for(std::move(start));
        if (outcome.reply.kind == kv::Reply::Kind::Error) co_return std::move(outcome.reply);
    }
    co_return std::nullopt;
}

ScriptAttempt::Failure ScriptAttempt::place(std::span<execute::PlacedCall> calls) {
    for (execute::PlacedCall& call : calls)
        call.pieces = {call.command};
    for (const auto& placer : footprint_.placers)
        if (const auto placed = placer->place(calls); !placed)
            return reply_with(placed.error().context);
    return std::nullopt;
}

port::Task<ScriptAttempt::Failure> ScriptAttempt::unlock_facets() {
    std::vector<GroupId> groups;
    for (const auto& [facet, time] : std::exchange(facet_ms_, {}))
        groups.push_back(routes_.holder_of(facet).group);
    has_stale_replies_ |= !groups.empty();
    co_return co_await unlock(std::move(groups));
}

// The router creates the keyspace for the first command of a facet. The script then begins again,
// with the catalogue that has the keyspace.
port::Task<ScriptAttempt::Failure> ScriptAttempt::create_keyspace(kv::Facet facet) {
    has_failed_to_lock_ = true;
    release();
    kv::Command touch = touch_of_store();
    touch.facet = facet;
    execute::Outcome outcome = co_await exchange_.route(std::move(touch), transaction_.deadline);
    if (outcome.reply.kind == kv::Reply::Kind::Error) co_return std::move(outcome.reply);
    co_return kv::Reply::error(execute::kMoved);
}

// All transactions lock facets in ascending order, so a lower one needs the others to be given
// back.
port::Task<ScriptAttempt::Failure> ScriptAttempt::lock_facets(
    std::span<const execute::PlacedCall> calls) {
    for (const execute::PlacedCall& call : calls)
        for (const kv::Command& piece : call.pieces)
            footprint_.facets.insert(piece.facet);
    const auto is_lacking = [this](kv::Facet facet) { return !facet_ms_.contains(facet); };
    const auto lowest = std::ranges::find_if(footprint_.facets, is_lacking);
    if (lowest == footprint_.facets.end()) co_return std::nullopt;
    if (facet_ms_.upper_bound(*lowest) != facet_ms_.end())
        if (Failure failure = co_await unlock_facets()) co_return failure;
    std::vector<kv::Facet> facets;
    std::ranges::copy_if(footprint_.facets, std::back_inserter(facets), is_lacking);
    std::vector<Part> parts;
    std::vector<Question> clocks;
    const Bytes wanted = encode(std::vector<Wanted>{{kv::data_key(kAnyKeyspace, 0, "")}});
    for (const kv::Facet facet : facets) {
        const GroupId group = routes_.holder_of(facet).group;
        if (!group) co_return co_await create_keyspace(facet);
        parts.push_back({group, {touch_of_store()}});
        clocks.push_back(
            {group, command_of({.what = Step::What::Fetch, .id = id_, .data = wanted})});
    }
    // Some of the groups may be locked now, so the attempt cannot go on with fewer calls.
    if (Failure failure = co_await lock(std::move(parts), true)) {
        has_failed_to_lock_ = true;
        co_return failure;
    }
    auto outcomes = co_await exchange_.ask(std::move(clocks), transaction_.deadline);
    for (size_t i = 0; i < facets.size(); ++i) {
        const auto fetched = decode_fetched(outcomes[i].reply.text);
        if (outcomes[i].reply.kind != kv::Reply::Kind::Bulk || !fetched)
            co_return kv::Reply::error(kAborted);
        facet_ms_[facets[i]] = fetched->now_ms;
    }
    co_return std::nullopt;
}

// Every locked facet is prepared again, so that none keeps the effects of a call that was dropped.
port::Task<ScriptAttempt::Failure> ScriptAttempt::prepare_calls(
    std::span<const execute::PlacedCall> calls, std::vector<kv::Reply>& replies) {
    struct Share {
        std::vector<kv::Command> batch;
        size_t question = 0, taken = 0;
    };
    std::map<kv::Facet, Share> shares;
    for (const execute::PlacedCall& call : calls)
        for (const kv::Command& piece : call.pieces)
            shares[piece.facet].batch.push_back(piece);
    wire::Writer seed;
    seed.u64(calls_seed_);
    const Step step{.what = Step::What::Prepare, .id = id_, .anchor = anchor_, .data = seed.take()};
    std::vector<Question> questions;
    for (const auto& [facet, now_ms] : facet_ms_) {
        Share& share = shares[facet];
        share.question = questions.size();
        share.batch.push_back(touch_of_store());
        questions.push_back(
            {routes_.holder_of(facet).group, command_of(step, std::move(share.batch))});
        repeat_at(questions.back().command, now_ms);
    }
    Answers answers = co_await ask_in_waves(exchange_, std::move(questions), transaction_.deadline);
    if (answers.refusal) co_return std::move(answers.refusal);
    for (const execute::PlacedCall& call : calls) {
        kv::Reply& reply = replies.emplace_back();
        for (const kv::Command& piece : call.pieces) {
            Share& share = shares.at(piece.facet);
            kv::Reply& part = answers.replies[share.question].items.at(share.taken++);
            if (&piece == call.pieces.data())
                reply = std::move(part);
            else
                reply.integer += part.integer;
        }
        if (call.shape) call.shape(reply);
    }
    co_return std::nullopt;
}

}  // namespace asterias::txn
