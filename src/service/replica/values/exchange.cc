#include "service/replica/values/exchange.h"

#include <algorithm>

#include "core/store/view.h"
#include "port/co_try.h"

namespace asterias::replica {
namespace {

using RowForm = port::NamedRow::Form;

constexpr size_t kAskedBytesMax = size_t{1024} * 1024;  // and the value that passes it
constexpr size_t kServedQuestionsMax = 32;
// The first message to a node opens the connection for snapshots.
constexpr Duration kConnectTime = seconds(1), kExchangeLook = milliseconds(20);
constexpr Duration kStoreAgain = milliseconds(100);

// With `names_others`, a value that is gone is answered with the name of its key's present value.
Result<PeerAnswer> answer_values(port::ValueStore& store, const PeerQuestion& question,
                                 bool names_others) {
    port::NamedRows rows = TRY(decode_rows(question.names));
    size_t bytes = 0;
    for (port::NamedRow& row : rows) {
        if (bytes >= kAskedBytesMax) return fail(Errc::Limit, "too many values were asked for");
        bytes += port::bytes_named_by(row.value);
        row = TRY(store.read(row));
        if (row.form != RowForm::Gone || !names_others) continue;
        const port::NamedPage here =
            TRY(store.view()->list({row.key, kv::next_key(row.key)}, {.entries = 1}));
        for (const port::NamedRow& own : here.rows)
            if (own.form != RowForm::Plain && own.value != row.value)
                row = {own.key, own.value, RowForm::Named};
    }
    return PeerAnswer{.kind = PeerAnswer::Kind::Rows, .rows = encode_rows(rows)};
}

Result<PeerAnswer> answer_rows(port::NamedView& view, uint64_t snapshot,
                               const PeerQuestion& question, port::ScanLimit limit) {
    port::NamedPage page = TRY(view.list({question.from, question.to}, limit));
    if (!question.digest.empty() && page.end == question.to &&
        question.digest == digest_of_rows(snapshot, page.rows))
        return PeerAnswer{.kind = PeerAnswer::Kind::Same, .end = page.end};
    if (question.kind == PeerQuestion::Kind::Names)
        std::erase_if(page.rows, [](const auto& row) { return row.form == RowForm::Plain; });
    return PeerAnswer{.kind = PeerAnswer::Kind::Rows,
                      .end = page.end,
                      .digest = digest_of_rows(snapshot, page.rows),
                      .rows = encode_rows(page.rows)};
}

}  // namespace

std::vector<raft::Member> holders_in(const raft::Membership& membership, ReplicaId self) {
    std::vector<raft::Member> holders;
    for (const auto* members : {&membership.voters, &membership.outgoing, &membership.learners})
        for (const raft::Member& member : *members)
            if (!member.witness && member.replica != self && !std::ranges::count(holders, member))
                holders.push_back(member);
    return holders;
}

port::Task<bool> ValueExchange::send(NodeId to, SnapshotMessage message) {
    const Instant until = group_.now() + kConnectTime;
    while (!group_.scope.stop_requested() && group_.now() < until) {
        if (group_.parts.host.send_snapshot(to, message)) co_return true;
        co_await port::sleep(group_.parts.shard, kExchangeLook);
    }
    co_return false;
}

// --- answering -----------------------------------------------------------------------------------

void ValueExchange::on_question(NodeId from, SnapshotMessage message,
                                const SnapshotSender* sender) {
    if (group_.scope.stop_requested() || serving_ >= kServedQuestionsMax) return;
    auto view = sender && sender->id() == message.id ? sender->names() : nullptr;
    group_.scope.spawn("replica.answer_peer", serve(from, std::move(message), std::move(view)));
}

port::Task<> ValueExchange::serve(NodeId to, SnapshotMessage message,
                                  std::shared_ptr<port::NamedView> view) {
    const PeerQuestion question = std::get<PeerQuestion>(message.body);
    const bool wants_values = question.kind == PeerQuestion::Kind::Values;
    port::ValueStore* const store = group_.parts.engine.values();
    Result<PeerAnswer> answer;
    ++serving_;
    if (view || (store && wants_values && message.id == 0)) {
        auto work = [=, id = message.id, limit = page_limit(group_.parts)] {
            return wants_values ? answer_values(*store, question, id == 0)
                                : answer_rows(*view, id, question, limit);
        };
        answer = co_await in_engine_thread<PeerAnswer>(group_.parts, std::move(work));
    }
    if (!answer && !wants_values)
        group_.note_damage("the engine cannot read its keys", answer.error());
    // A replica that is being deleted would call all its values gone.
    if (!answer || (view && group_.stopped())) answer = PeerAnswer();
    answer->number = question.number;
    std::swap(message.from, message.to);
    message.body = std::move(*answer);
    co_await send(to, std::move(message));
    --serving_;
}

// --- asking --------------------------------------------------------------------------------------

port::Task<std::optional<PeerAnswer>> ValueExchange::ask(raft::Member peer, uint64_t snapshot,
                                                         PeerQuestion question, Duration patience) {
    port::Shard& shard = group_.parts.shard;
    // The number is random, because an answer may arrive after a restart.
    const uint64_t number = question.number = shard.entropy().next();
    const SnapshotMessage message{group_.id(), group_.config.self, peer.replica,
                                  {},          snapshot,           std::move(question)};
    const std::shared_ptr<Pending> pending(new Pending{peer.node, port::Signal(shard)});
    pending_[number] = pending;
    for (bool waits = co_await send(peer.node, message); waits && !pending->is_over;) {
        const uint64_t answers = answers_[peer.node];
        const auto timer = shard.timers().after(patience, [pending] { pending->changed.notify(); });
        co_await pending->changed.wait();
        shard.timers().cancel(timer);
        waits = answers_[peer.node] != answers;
    }
    pending_.erase(number);
    co_return std::move(pending->answer);
}

void ValueExchange::on_answer(NodeId from, SnapshotMessage message) {
    PeerAnswer& answer = std::get<PeerAnswer>(message.body);
    const auto found = pending_.find(answer.number);
    if (found == pending_.end() || found->second->node != from) return;
    Pending& pending = *found->second;
    ++answers_[from];
    pending.is_over = true;
    if (answer.kind != PeerAnswer::Kind::Refused) pending.answer = std::move(answer);
    pending.changed.notify();
}

void ValueExchange::abandon(NodeId peer) {
    for (const auto& [number, pending] : pending_) {
        if (peer && pending->node != peer) continue;
        pending->is_over = true;
        pending->changed.notify();
    }
}

port::Task<> ValueExchange::keep_rate(SnapshotReceiver& snapshot, uint64_t bytes) {
    while (snapshot.rate && !snapshot.dropped && group_.now() < snapshot.next_question)
        co_await port::sleep(group_.parts.shard, kExchangeLook);
    if (snapshot.rate)
        snapshot.next_question = std::max(snapshot.next_question, group_.now() - kExchangeLook) +
                                 microseconds(bytes * 1'000'000 / snapshot.rate);
}

port::Task<ValueExchange::Outcome> ValueExchange::fetch(Order order) {
    Outcome outcome;
    size_t next = 0;
    port::Scope askers(group_.parts.shard);
    const size_t count =
        std::min(group_.parts.snapshot_pace.unanswered_max, kServedQuestionsMax / 2);
    for (size_t i = 0; i < count; ++i)
        askers.spawn("replica.fetch_values", fetch_batches(order, next, outcome));
    co_await askers.close();
    co_return outcome;
}

port::Task<> ValueExchange::fetch_batches(const Order& order, size_t& next, Outcome& outcome) {
    SnapshotReceiver* const snapshot = order.snapshot;
    while (next < order.names.size() && !outcome.error) {
        size_t most = std::min(kAskedBytesMax, group_.parts.snapshot_pace.piece_bytes);
        if (snapshot && snapshot->rate) most = std::min<size_t>(most, snapshot->rate / 4 + 1);
        port::NamedRows names;
        size_t bytes = 0;
        while (next < order.names.size() && bytes < most)
            bytes += port::bytes_named_by(names.emplace_back(order.names[next++]).value);
        if (snapshot) co_await keep_rate(*snapshot, bytes);
        const Result<void> done = co_await fetch_batch(order, std::move(names), outcome);
        if (!done) outcome.error = done.error();
        if (done && snapshot) snapshot->pulled_bytes += bytes;
    }
}

// A name keeps the form Damaged for as long as each peer has said so.
port::Task<Result<void>> ValueExchange::fetch_batch(const Order& order, port::NamedRows names,
                                                    Outcome& outcome) {
    for (port::NamedRow& name : names)
        name.form = RowForm::Damaged;
    std::map<Bytes, size_t> other_names;  // how many peers have another value at a key
    for (size_t i = 0; i < order.peers.size() && !names.empty(); ++i) {
        if (group_.scope.stop_requested() || (order.snapshot && order.snapshot->dropped))
            co_return fail(Errc::Cancelled, "the transfer was given up");
        const uint64_t snapshot = order.snapshot && i == 0 ? order.snapshot->id : 0;
        const PeerQuestion question{.names = encode_rows(names)};
        const auto answer = co_await ask(order.peers[i], snapshot, question, order.patience);
        auto rows = decode_rows(answer ? answer->rows : Bytes()).value_or(port::NamedRows());
        rows.resize(names.size());
        std::vector<port::KeyValue> values;
        port::NamedRows rest;
        for (size_t k = 0; k < names.size(); ++k) {
            const RowForm form = rows[k].form;
            if (form == RowForm::Named && rows[k].key == names[k].key)
                outcome.is_contradicted |= ++other_names[names[k].key] == order.peers.size();
            if (form == RowForm::Plain &&
                port::fingerprint_of(rows[k].value.view()) == names[k].value) {
                values.push_back({names[k].key, std::move(rows[k].value)});
            } else if (form == RowForm::Damaged) {
                rest.push_back(names[k]);
            } else if (!snapshot) {
                rest.push_back({names[k].key, names[k].value, RowForm::Named});
            } else if (form != RowForm::Gone) {
                co_return fail(Errc::Timeout, "the sender gave no valid answer");
            }
        }
        names = std::move(rest);
        if (values.empty()) continue;
        outcome.fetched += values.size();
        outcome.giver = order.peers[i].replica;
        CO_TRY(co_await store(order, std::move(values)));
    }
    for (const port::NamedRow& name : names)
        if (name.form == RowForm::Damaged) outcome.lost.push_back(name.key);
    co_return Result<void>();
}

port::Task<Result<void>> ValueExchange::store(const Order& order,
                                              std::vector<port::KeyValue> values) {
    const auto work = [values, store = group_.parts.engine.values(),
                       are_spares = order.snapshot != nullptr] {
        return are_spares ? store->add_spares(values) : store->mend(values);
    };
    for (const port::KeyValue& row : values) {
        if (order.snapshot) break;
        repaired_.add();
        repaired_bytes_.add(row.value.size());
    }
    for (;;) {
        const Result<void> stored = co_await in_engine_thread<void>(group_.parts, work);
        if (stored || stored.error().code != Errc::NoSpace || !order.snapshot ||
            order.snapshot->dropped)
            co_return stored;
        co_await port::sleep(group_.parts.shard, kStoreAgain);
    }
}

}  // namespace asterias::replica
