#include "tool/etcd/follower.h"

#include <algorithm>
#include <set>
#include <thread>

#include "client/console/text.h"
#include "proto/etcd/field.h"
#include "tool/etcd/port.h"
#include "tool/transfer/stop_signal.h"

namespace asterias::app::from_etcd {
namespace {

constexpr std::string_view kImportRoute = "asterias/import";
// Below the lowest etcd-request-bytes-max, so only a change that is sent alone can be too large.
constexpr size_t kBatchBytes = 500 * 1024, kChangeBytes = 128;
constexpr size_t kBatchLeases = 4096;
constexpr size_t kShownNameBytes = 200;

constexpr Duration kLookAgain = seconds(1), kMatchAgain = seconds(5);
constexpr Duration kWatchAgain = milliseconds(200), kSilenceMost = seconds(30);
constexpr Duration kLastWait = seconds(5);
// A line above the first size may have more events than the parser takes.
constexpr size_t kLongLineBytes = 1024 * 1024, kLineBytesMost = 256 * 1024 * 1024;

// One line of the response of /v3/watch. It has no result if it reports an error of the stream.
struct WatchLine {
    static const etcd::Table kTable;
    std::optional<etcd::WatchResponse> result{};
};
constexpr etcd::Field kWatchLineFields[] = {etcd::field<&WatchLine::result>(1, "result")};
constinit const etcd::Table WatchLine::kTable = {kWatchLineFields, "WatchLine"};

std::unexpected<Error> too_many_changes() {
    return fail(Errc::NotFound, "the source has sent too many changes at once");
}

std::unexpected<Error> compacted_changes() {
    return fail(Errc::NotFound, "the source has compacted changes that were not copied yet");
}

}  // namespace

void Findings::add(std::string_view kind, std::string_view name, std::string_view reason) {
    if (count++ >= kListedMost) return;
    listed.push_back(
        {std::string(kind), std::string(name.substr(0, kShownNameBytes)), std::string(reason)});
}

bool Findings::has(std::string_view name) const {
    return std::ranges::count(listed, name.substr(0, kShownNameBytes), &Item::name) > 0;
}

Result<> Writer::look_at_source() {
    const auto answer = TRY(source_.ask<etcd::RangeResponse>(
        "kv/range", etcd::RangeRequest{.key = Bytes::literal(kAllKeys), .count_only = true}));
    source_header_ = answer.header.value_or(etcd::ResponseHeader());
    return {};
}

Result<> Writer::look() {
    queued_ = {};
    queued_bytes_ = 0;
    TRY(look_at_source());
    state_ = TRY(target_.ask<etcd::ImportState>(kImportRoute, etcd::ImportRequest()));
    if (state_.header && state_.header->cluster_id == source_header_.cluster_id)
        return fail(Errc::InvalidArgument, source_.name() + " belongs to the cluster itself");
    return {};
}

Result<> Writer::add(const etcd::Event& event, Action action, int64_t revision) {
    const etcd::KeyValue& kv = event.kv;
    if (kv.key.size() > etcd::kKeyBytesMax) {
        problems_.add("key", kv.key.view(), "it is longer than 64 KiB (etcd-key-bytes-max)");
        return {};
    }
    const size_t bytes = kChangeBytes + kv.key.size() + kv.value.size();
    if (queued_bytes_ > 0 && queued_bytes_ + bytes > kBatchBytes) TRY(send(action, revision));
    if (kv.lease) queued_.leases.push_back({TRY(ttl_of(kv.lease)), kv.lease});
    queued_.events.push_back(event);
    queued_bytes_ += bytes;
    return {};
}

Result<> Writer::send(Action action, int64_t revision) {
    etcd::ImportRequest request = std::exchange(queued_, {});
    queued_bytes_ = 0;
    request.action = action;
    request.source = source_header_.cluster_id;
    request.revision = revision;
    auto state = target_.ask<etcd::ImportState>(kImportRoute, request);
    if (!state && state.error().code == Errc::Limit && request.events.size() == 1) {
        problems_.add("key", request.events[0].kv.key.view(),
                      "it is too large for the setting etcd-request-bytes-max of the cluster");
        return send(action, revision);
    }
    state_ = TRY(std::move(state));
    written_ += request.events.size();
    return {};
}

Result<int64_t> Writer::ttl_of(int64_t lease) {
    if (const auto known = ttls_.find(lease); known != ttls_.end()) return known->second;
    const auto answer = TRY(source_.ask<etcd::LeaseTimeToLiveResponse>(
        "lease/timetolive", etcd::LeaseTimeToLiveRequest{lease}));
    return ttls_[lease] = answer.granted_ttl;
}

// If the source refuses the list, or the list is too long, only the leases of keys are copied.
Result<> Writer::match_leases() {
    auto listed = source_.ask<etcd::LeaseLeasesResponse>("lease/leases", etcd::Empty());
    if (!listed && (listed.error().code == Errc::Conflict || listed.error().code == Errc::Corrupt))
        return {};
    const etcd::LeaseLeasesResponse list = TRY(std::move(listed));
    std::set<int64_t> alive;
    std::vector<etcd::LeaseGrantRequest> added;
    for (const etcd::LeaseName& one : list.leases) {
        alive.insert(one.id);
        if (ttls_.contains(one.id)) continue;
        if (const int64_t ttl = TRY(ttl_of(one.id)); ttl > 0) added.push_back({ttl, one.id});
    }
    TRY(renew(added));
    for (auto known = ttls_.begin(); known != ttls_.end();) {
        const bool has_ended = !alive.contains(known->first);
        if (has_ended) queued_.ended.push_back({known->first});
        known = has_ended || known->second == 0 ? ttls_.erase(known) : std::next(known);
        if (queued_.ended.size() == kBatchLeases) TRY(send(Action::Renew, source_revision()));
    }
    return send(Action::Renew, source_revision());
}

Result<> Writer::renew(const std::vector<etcd::LeaseGrantRequest>& leases) {
    for (const etcd::LeaseGrantRequest& one : leases) {
        queued_.leases.push_back(one);
        if (queued_.leases.size() == kBatchLeases || &one == &leases.back())
            TRY(send(Action::Renew, source_revision()));
    }
    return {};
}

Result<> Writer::finish() {
    std::vector<etcd::LeaseGrantRequest> alive;
    for (const auto& [id, ttl] : ttls_)
        if (ttl > 0) alive.push_back({ttl, id});
    TRY(renew(alive));
    return send(Action::Finish, source_revision());
}

uint64_t Writer::leases() const {
    return static_cast<uint64_t>(
        std::ranges::count_if(ttls_, [](const auto& one) { return one.second > 0; }));
}

bool Follower::is_done() const {
    return stop_at_ &&
           (writer_.state().followed >= writer_.source_revision() || Clock::now() >= *stop_at_);
}

Result<> Follower::run() {
    complete_ = writer_.state().followed;
    for (;; std::this_thread::sleep_for(kWatchAgain)) {
        // This ends the import if the source stays away, and logs in again if the token is old.
        look_at_ = heard_at_ = Clock::now();
        TRY(look_around());
        if (!is_done()) TRY(watch());
        if (is_done()) return {};
    }
}

// A compaction at a revision drops the deletions of that revision. Older versions of etcd still
// accept a watch that begins there, and leave these events out. They do refuse to read the revision
// before it.
Result<> Follower::check_not_compacted() {
    const auto read = source_.ask<etcd::RangeResponse>(
        "kv/range",
        etcd::RangeRequest{
            .key = Bytes::literal(kAllKeys), .revision = complete_, .count_only = true});
    if (read) return {};
    if (read.error().code == Errc::NotFound) return compacted_changes();
    return is_stop_asked() ? Result<>() : std::unexpected(read.error());
}

Result<> Follower::watch() {
    TRY(check_not_compacted());
    line_.clear();
    wants_new_watch_ = false;
    etcd::WatchRequest request{
        .create_request = std::make_unique<etcd::WatchCreateRequest>(
            Bytes::literal(kAllKeys), Bytes::literal(kAllKeys), complete_ + 1)};
    Result<> taken;
    const Result<> watched =
        source_.stream("watch", etcd::to_json(request), [&](std::string_view piece) {
            taken = piece.empty() ? look_around() : take(piece);
            return taken && !wants_new_watch_ && !is_done();
        });
    if (taken || taken.error().code == Errc::NotFound)
        TRY(writer_.send(Writer::Action::Follow, complete_));
    TRY(std::move(taken));
    return watched || watched.error().code == Errc::Unavailable ? Result<>() : watched;
}

Result<> Follower::take(std::string_view piece) {
    heard_at_ = Clock::now();
    for (size_t end = piece.find('\n'); end != std::string_view::npos; end = piece.find('\n')) {
        line_ += piece.substr(0, end);
        piece.remove_prefix(end + 1);
        if (!wants_new_watch_) TRY(take_line(std::exchange(line_, {})));
    }
    line_ += piece;
    return line_.size() > kLineBytesMost ? too_many_changes() : Result<>();
}

// Without `fragment`, a response has only whole revisions.
Result<> Follower::take_line(std::string_view line) {
    const auto parsed = etcd::from_json<WatchLine>(Bytes::copy(line));
    if (!parsed && line.size() > kLongLineBytes) return too_many_changes();
    if (!parsed) return fail(Errc::Corrupt, source_.name() + ": " + parsed.error().context);
    wants_new_watch_ = !parsed->result;
    if (wants_new_watch_) return {};
    const etcd::WatchResponse& response = *parsed->result;
    if (response.compact_revision > 0) return compacted_changes();
    if (response.canceled)
        return fail(Errc::Conflict, source_.name() + " has cancelled the watch: " +
                                        shown(response.cancel_reason.view()));
    // The source reads the events from its history only if the watch lags.
    if (response.header && response.header->revision > complete_ + 1) TRY(check_not_compacted());
    for (const etcd::Event& event : response.events)
        TRY(writer_.add(event, Writer::Action::Follow, event.kv.mod_revision - 1));
    if (!response.events.empty()) complete_ = response.events.back().kv.mod_revision;
    heard_at_ = Clock::now();
    return {};
}

// Runs whenever the watch has delivered what it had, and at least once a second.
Result<> Follower::look_around() {
    if (complete_ > writer_.state().followed) TRY(writer_.send(Writer::Action::Follow, complete_));
    const Clock::time_point now = Clock::now();
    const bool stops = !stop_at_ && is_stop_asked();
    if (stops) stop_at_ = now + kLastWait;
    if (!stops && now < look_at_) return {};
    look_at_ = now + kLookAgain;
    Result<> looked = stop_at_ && !stops ? Result<>() : writer_.look_at_source();
    if (looked && (stops || now >= match_at_)) {
        // This also renews the hold on the leases.
        TRY(writer_.send(Writer::Action::Follow, complete_));
        looked = writer_.match_leases();
        match_at_ = Clock::now() + kMatchAgain;
    }
    // The operator may have stopped the source before the import.
    if (!looked && !is_stop_asked()) return looked;
    if (writer_.source_revision() < complete_ && !stop_at_)
        return fail(Errc::Conflict, source_.name() + " has gone back to an earlier revision");
    const int64_t lag = std::max<int64_t>(writer_.source_revision() - complete_, 0);
    if (lag == 0) heard_at_ = now;
    wants_new_watch_ |= now - heard_at_ > kSilenceMost;
    if (progress_.is_due())
        progress_.draw(0, 0,
                       "revision " + std::to_string(complete_) + ", " +
                           (lag ? count_text(static_cast<uint64_t>(lag), "revision") + " behind"
                                : "caught up"));
    return {};
}

}  // namespace asterias::app::from_etcd
