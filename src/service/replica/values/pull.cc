#include "service/replica/values/pull.h"

#include <algorithm>

#include "port/co_try.h"
#include "service/replica/apply/state.h"

namespace asterias::replica {
namespace {

constexpr Duration kPullAgain = milliseconds(100);

std::unexpected<Error> given_up() { return fail(Errc::Cancelled, "the transfer was given up"); }

Result<port::NamedPage> page_in(const PeerAnswer& answer, uint64_t snapshot,
                                const port::Span& span) {
    auto rows = decode_rows(answer.rows);
    const bool is_valid =
        rows && span.from < answer.end && answer.end <= span.to &&
        (rows->empty() || (span.from <= rows->front().key && rows->back().key < answer.end)) &&
        digest_of_rows(snapshot, *rows) == answer.digest;
    if (!is_valid) return fail(Errc::InvalidArgument, "the sender's rows are not valid");
    return port::NamedPage{std::move(*rows), Bytes::copy(answer.end.view())};
}

uint64_t bytes_of(const port::NamedPage& page) {
    uint64_t bytes = page.end.size();
    for (const port::NamedRow& row : page.rows)
        bytes += row.key.size() + row.value.size();
    return bytes;
}

}  // namespace

SnapshotPull::SnapshotPull(Group& group, ValueExchange& exchange, SnapshotReceiver& receiver)
    : group_(group),
      exchange_(exchange),
      receiver_(receiver),
      store_(group.parts.engine.values()),
      own_(store_->view()),
      peers_{{receiver.from, receiver.node}} {
    for (const raft::Member& member : holders_in(receiver.head.meta.membership, receiver.self))
        if (member.replica != receiver.from) peers_.push_back(member);
}

port::Task<Result<void>> SnapshotPull::pause() {
    if (receiver_.dropped) co_return given_up();
    co_await port::sleep(group_.parts.shard, kPullAgain);
    co_return Result<void>();
}

template <typename T>
port::Task<Result<T>> SnapshotPull::persist(std::function<Result<T>()> work) {
    while (!receiver_.dropped) {
        auto result = co_await in_engine_thread<T>(group_.parts, work);
        if (result || result.error().code != Errc::NoSpace) co_return result;
        CO_TRY(co_await pause());
    }
    co_return given_up();
}

// The page is half as long as the sender's, so the sender sees the end of an equal range.
port::Task<Result<port::NamedPage>> SnapshotPull::own_rows(port::Span span) {
    const port::ScanLimit most = page_limit(group_.parts);
    const auto list = [own = own_, span, most] {
        return own->list(span, {.entries = most.entries / 2, .bytes = most.bytes / 2 + 1});
    };
    auto page = CO_TRY(co_await persist<port::NamedPage>(list));
    receiver_.pulled_bytes += bytes_of(page);
    co_return page;
}

port::Task<Result<std::optional<port::NamedPage>>> SnapshotPull::their_rows(PeerQuestion::Kind kind,
                                                                            port::Span span,
                                                                            Bytes digest) {
    const PeerQuestion question{.kind = kind, .from = span.from, .to = span.to, .digest = digest};
    for (Duration patience = group_.parts.snapshot_pace.ask_after;;) {
        const auto answer = co_await exchange_.ask(peers_[0], receiver_.id, question, patience);
        if (answer && answer->kind == PeerAnswer::Kind::Same && !digest.empty())
            co_return std::nullopt;
        if (answer) {
            port::NamedPage page = CO_TRY(page_in(*answer, receiver_.id, span));
            receiver_.pulled_bytes += bytes_of(page);
            co_await exchange_.keep_rate(receiver_, answer->rows.size());
            co_return page;
        }
        CO_TRY(co_await pause());
        patience = std::min(2 * patience, group_.parts.snapshot_pace.give_up_after / 3);
    }
}

port::Task<Result<void>> SnapshotPull::stage() {
    const auto spans = content_spans(group_.id(), group_.keyspace);
    for (const port::Span& span : spans)
        CO_TRY(co_await compare(span));
    const port::Span values = values_span(group_.keyspace);
    for (const auto& [span, differs] : ranges_)
        if (differs && span.from < values.to && values.from < span.to)
            CO_TRY(co_await fetch_values(span));
    for (const Range& range : ranges_)
        CO_TRY(co_await stage_rows(range));
    co_return Result<void>();
}

void SnapshotPull::note(port::Span span, bool differs) {
    if (!ranges_.empty() && ranges_.back().differs == differs &&
        ranges_.back().span.to == span.from)
        ranges_.back().span.to = std::move(span.to);
    else
        ranges_.push_back({std::move(span), differs});
}

port::Task<Result<void>> SnapshotPull::compare(port::Span rest) {
    for (; rest.from < rest.to; rest.from = ranges_.back().span.to) {
        auto own = co_await own_rows(rest);
        if (!own && own.error().code != Errc::Corrupt) co_return std::unexpected(own.error());
        if (!own || own->rows.empty()) {  // the install replaces damaged rows too
            note(rest, true);
            continue;
        }
        const port::Span span{rest.from, own->end};
        const Bytes digest = digest_of_rows(receiver_.id, own->rows);
        const auto theirs = CO_TRY(co_await their_rows(PeerQuestion::Kind::Names, span, digest));
        note({rest.from, theirs ? theirs->end : own->end}, theirs.has_value());
        std::erase_if(own->rows, [&theirs](const port::NamedRow& row) {
            return !theirs || row.form == port::NamedRow::Form::Plain || row.key >= theirs->end ||
                   has_name(theirs->rows, row.key.view(), row.value);
        });
        if (own->rows.empty()) continue;
        const auto release = [store = store_, names = own->rows] { return store->release(names); };
        CO_TRY(co_await persist<void>(release));
    }
    co_return Result<void>();
}

port::Task<Result<void>> SnapshotPull::fetch_values(port::Span rest) {
    const SnapshotPace& pace = group_.parts.snapshot_pace;
    Duration patience = 2 * pace.ask_after;
    while (rest.from < rest.to) {
        const auto page = CO_TRY(co_await their_rows(PeerQuestion::Kind::Names, rest, {}));
        const auto prepare = [store = store_, from = rest.from, page] {
            return store->prepare({from, page->end}, page->rows);
        };
        const auto lacking = CO_TRY(co_await persist<port::NamedRows>(prepare));
        const ValueExchange::Order order{lacking, peers_, patience, &receiver_};
        const auto outcome = co_await exchange_.fetch(order);
        if (outcome.error) {
            if (outcome.error->code != Errc::Timeout) co_return std::unexpected(*outcome.error);
            patience = std::min(2 * patience, pace.give_up_after / 3);
            CO_TRY(co_await pause());
            continue;
        }
        is_incomplete_ |= outcome.fetched < lacking.size();
        rest.from = page->end;
    }
    co_return Result<void>();
}

port::Task<Result<void>> SnapshotPull::stage_rows(Range range) {
    for (port::Span& rest = range.span; rest.from < rest.to;) {
        std::optional<port::NamedPage> page;
        if (range.differs)
            page = CO_TRY(co_await their_rows(PeerQuestion::Kind::Rows, rest, {}));
        else
            page = CO_TRY(co_await own_rows(rest));
        rest.from = page->end;
        if (page->rows.empty()) continue;
        const auto link = [own = own_, rows = std::move(page->rows)] { return own->link(rows); };
        const auto content = CO_TRY(co_await persist<std::vector<port::KeyValue>>(link));
        CO_TRY(co_await receiver_.stage(group_.parts.shard, content));
    }
    co_return Result<void>();
}

}  // namespace asterias::replica
