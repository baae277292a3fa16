#include "service/backup/shipper.h"

#include <algorithm>

#include "core/backup/tracks.h"
#include "core/restore/limits.def"
#include "service/node/identity/keyspaces.h"

namespace asterias::backup {
namespace {

constexpr Duration kShipperPoll = milliseconds(50);
constexpr Duration kRestAfterError = seconds(1);
// Without moments for so long, entries are shipped anyway, so that the replicas can drop them.
constexpr Duration kNoMoments = seconds(10);
constexpr Duration kSlowUpload = seconds(10);
constexpr Duration kInexactShownAfter = seconds(60), kOutrunShownFor = seconds(60);
constexpr size_t kReadsAtOnce = 8;
constexpr uint64_t kSegmentsOfRecord = 8;  // so many full ones are recorded at once
constexpr LogIndex kEndOfLog{UINT64_MAX};
// Within a shorter period of inexact moments, a restore finds an exact one near enough.
constexpr int64_t kInexactListedMs = restore::kDistanceMsMax / 2;
static_assert(Pace().idle_segments * Pace().segment == milliseconds(kIdleSegmentMs));

stream::Moment without_wal(const stream::Moment& moment) {
    return {moment.timeline, moment.number, moment.label_ms, moment.generation, moment.groups, {}};
}

}  // namespace

port::Task<> Shipper::receive_moments() {
    newest_at_ = shift_.access.now();
    for (uint64_t after = shift_.progress.moment; shift_.goes_on();) {
        auto moments = co_await shift_.source.moments(after);
        if (!moments || moments->empty()) {
            co_await shift_.access.pause(moments ? kShipperPoll : kRestAfterError / 4);
            continue;
        }
        // The replicas may have dropped the entries of moments that precede a new timeline.
        if (after == 0) moments->erase(moments->begin(), moments->end() - 1);
        after = moments->back().number;
        for (stream::Moment& moment : *moments)
            if (moment.timeline == shift_.progress.timeline.source.id) take(std::move(moment));
    }
}

void Shipper::take(stream::Moment moment) {
    shift_.tracks.follow(moment, open_segment());
    newest_ = without_wal(moment);
    if (shift_.access.now() >= newest_at_ + kNoMoments) resting_until_.clear();
    newest_at_ = shift_.access.now();
    while (waiting_.size() > 1 &&
           (waiting_.size() >= kMomentsWaitingMax || waiting_bytes_ >= kMomentsWaitingBytesMax)) {
        std::deque<stream::Moment> all = std::exchange(waiting_, {});
        for (size_t i = 0; i < all.size(); ++i)
            if (i % 2 == 0)
                waiting_.push_back(std::move(all[i]));
            else
                waiting_bytes_ -= bytes_of(all[i]);
    }
    waiting_bytes_ += bytes_of(moment);
    waiting_.push_back(std::move(moment));
}

port::Task<> Shipper::ship() {
    node::ClusterAccess& access = shift_.access;
    time_ms_ = shift_.progress.moment_ms;
    Instant due = access.now(), idle_due = due;
    uint64_t last_moment = 0;
    while (shift_.goes_on()) {
        const bool is_due = access.now() >= due || hurried_ > last_moment;
        if (!is_due || sealed_.size() >= kUploadsMax) {
            co_await access.pause(sealed_.empty() ? kShipperPoll : kShipperPoll / 5);
            continue;
        }
        co_await fill();
        const bool is_stale = !open_.runs.empty() && access.now() >= due + kNoMoments;
        const bool is_wanted = has_changes_ || hurried_ > last_moment || access.now() >= idle_due;
        if (!is_full() && !(is_wanted && (open_moment_ || is_stale))) {
            co_await access.pause(kShipperPoll);
            continue;
        }
        if (open_moment_) last_moment = open_moment_->number;
        if (!is_full()) due = access.now() + shift_.pace.segment;
        idle_due = access.now() + shift_.pace.idle_segments * shift_.pace.segment;
        co_await seal();
    }
    co_await uploads_.wait_below(1);
}

// If a moment waits for a silent group, the newest one is tried. That one may lack the group, as
// with a copy of an `ap` keyspace.
port::Task<> Shipper::fill() {
    const uint64_t last = waiting_.empty() ? 0 : waiting_.back().number;
    for (bool is_stuck = false;
         !is_stuck && !waiting_.empty() && waiting_.front().number <= last;) {
        uint64_t reached = waiting_.front().number;
        is_stuck = !co_await reach(waiting_.front().groups);
        if (is_stuck && !is_full()) {
            reached = waiting_.back().number;
            if (co_await reach(waiting_.back().groups)) add_moments_through(reached);
        } else if (!is_stuck) {
            add_moments_through(reached);
        }
        if (is_full() || !shift_.goes_on()) co_return;
    }
    if (shift_.access.now() < newest_at_ + kNoMoments) co_return;
    std::vector<stream::Position> ends = shift_.tracks.shipped();
    for (stream::Position& end : ends)
        end.index = kEndOfLog;
    co_await reach(std::move(ends));
}

// Returns true if the segments now have all entries up to these positions.
port::Task<bool> Shipper::reach(std::vector<stream::Position> targets) {
    const size_t share = std::max<size_t>(shift_.pace.segment_bytes / kReadsAtOnce, 1);
    for (size_t turn = 0;;) {
        bool is_reached = true;
        std::vector<GroupId> groups;
        std::vector<port::Task<Result<stream::Run>>> reads;
        const bool may_read = !is_full() && shift_.goes_on();
        const size_t first = turn + open_segment();
        for (size_t i = 0; i < targets.size() && reads.size() < kReadsAtOnce; ++i, ++turn) {
            const auto& [group, index] = targets[(first + i) % targets.size()];
            const Track* track = shift_.tracks.find(group);
            if (!track || index < track->start) co_return false;
            if (track->shipped >= index) continue;
            is_reached = false;
            if (!may_read || shift_.access.now() < resting_until_[group]) continue;
            groups.push_back(group);
            reads.push_back(shift_.source.entries(group, track->shipped, share));
        }
        if (reads.empty()) co_return is_reached;
        auto runs = co_await shift_.access.run_all(std::move(reads));
        for (size_t i = 0; i < runs.size(); ++i)
            add(groups[i], std::move(runs[i]));
    }
}

void Shipper::add(GroupId group, Result<stream::Run> run) {
    Track* track = shift_.tracks.find(group);
    const Instant now = shift_.access.now();
    if (!track) return;
    if (run && run->through <= track->shipped) {
        resting_until_[group] =
            now + (now < newest_at_ + kNoMoments ? kShipperPoll / 2 : kNoMoments);
        return;
    }
    const Result<> noted = run ? track->note(*run) : std::unexpected(run.error());
    if (noted) {
        has_changes_ = has_changes_ || changes_data(*shift_.access.catalogue(), *run);
        open_bytes_ += bytes_of(*run);
        open_.runs.push_back(std::move(*run));
        return;
    }
    const std::string name = node::keyspace_name(*shift_.access.catalogue(), group);
    const stream::Position* newest = newest_ ? newest_->find(group) : nullptr;
    if (noted.error().code == Errc::NotFound && newest && newest->index > track->shipped) {
        if (track->base)
            shift_.log.warn("the changes of keyspace " + name + " after entry " +
                            to_string(track->shipped) +
                            " are no longer kept, so the keyspace gets a new backup");
        if (!track->base && track->draft) note_outrun(name);
        return track->skip_to(newest->index);
    }
    source_trouble_ =
        "the changes of keyspace " + name + " cannot be read: " + noted.error().context;
    resting_until_[group] = now + kRestAfterError;
}

// Such gaps may follow each other for as long as the load lasts, so not each one is logged.
void Shipper::note_outrun(const std::string& keyspace) {
    const bool is_news = shift_.access.now() >= outrun_until_;
    outrun_ = "the changes of keyspace " + keyspace +
              " were dropped again before its new backup was stored, because clients write more "
              "than the store takes or than stream-retained-bytes-max holds";
    outrun_until_ = shift_.access.now() + kOutrunShownFor;
    if (is_news) shift_.log.warn(outrun_);
}

// The moments whose entries are not complete by now are dropped.
void Shipper::add_moments_through(uint64_t number) {
    const auto is_shipped = [this](const stream::Position& position) {
        const Track* track = shift_.tracks.find(position.group);
        return track && track->start <= position.index && position.index <= track->shipped;
    };
    for (; !waiting_.empty() && waiting_.front().number <= number; waiting_.pop_front()) {
        stream::Moment& moment = waiting_.front();
        waiting_bytes_ -= bytes_of(moment);
        if (std::ranges::all_of(moment.groups, is_shipped)) add(std::move(moment));
    }
}

void Shipper::add(stream::Moment moment) {
    source_trouble_.clear();
    const auto inexact = std::ranges::find(moment.wal, false, &stream::WalPosition::is_exact);
    if (inexact_server_.empty()) inexact_since_ = shift_.access.now();
    inexact_server_ = inexact == moment.wal.end() ? "" : inexact->server;
    if (inexact != moment.wal.end()) shift_.metrics.inexact_moments.add();
    shift_.progress.note_exactness(moment.label_ms, moment.is_exact(), kInexactListedMs);
    has_changes_ |= std::exchange(generation_, moment.generation) != moment.generation;
    has_changes_ |= std::exchange(wal_, moment.wal) != moment.wal;
    open_moment_ = without_wal(moment);
    if (!shift_.tracks.may_restore(moment)) return;
    time_ms_ = moment.label_ms;
    open_bytes_ += bytes_of(moment);
    open_.moments.push_back(std::move(moment));
}

port::Task<> Shipper::seal() {
    if (!co_await shift_.stamp(open_segment())) co_return;
    const Progress& progress = shift_.progress;
    Segment segment = std::exchange(open_, {});
    segment.name = {progress.timeline.id, open_segment(), progress.shift, time_ms_};
    segment.stored_through = progress.stored_through;
    segment.lineage = shift_.lineage;
    has_changes_ = false;
    Bytes content = encode(segment);
    open_bytes_ = 0;
    Sealed& sealed = sealed_.emplace_back();
    sealed.positions = shift_.tracks.shipped();
    sealed.last_moment = std::exchange(open_moment_, std::nullopt);
    sealed.time_ms = time_ms_;
    sealed.at = shift_.access.now();
    sealed.bytes = content.size();
    uploads_.put(file_of(segment.name), std::move(content),
                 [this, number = segment.name.number] { on_stored(number); });
}

void Shipper::on_stored(uint64_t number) {
    Progress& progress = shift_.progress;
    sealed_[number - progress.stored_through - 1].is_stored = true;
    for (; !sealed_.empty() && sealed_.front().is_stored; sealed_.pop_front()) {
        Sealed& sealed = sealed_.front();
        ++progress.stored_through;
        progress.moment_ms = sealed.time_ms;
        shift_.tracks.note_stored(sealed.positions);
        shift_.metrics.shipped_bytes.add(sealed.bytes);
        unrecorded_bytes_ += sealed.bytes;
        if (!sealed.last_moment) continue;
        stored_ = std::move(sealed.last_moment);
        progress.moment = stored_->number;
        progress.note_moment(
            stored_->label_ms,
            progress.backup != 0 && shift_.tracks.can_restore(*stored_, progress.lost_segment));
    }
    if (!stored_) return;
    const node::CataloguePtr known = shift_.access.catalogue();
    std::erase_if(shift_.tracks.all(), [&](const auto& entry) {
        return entry.second.last_moment < stored_->number && known->has_removed(entry.first);
    });
    std::erase_if(resting_until_,
                  [this](const auto& one) { return !shift_.tracks.find(one.first); });
}

port::Task<> Shipper::record() {
    const Pace& pace = shift_.pace;
    for (Instant due = shift_.access.now() + pace.progress; shift_.goes_on();) {
        co_await shift_.access.pause(std::min(pace.progress, 5 * kShipperPoll));
        if (shift_.access.now() < due && unrecorded_bytes_ < kSegmentsOfRecord * pace.segment_bytes)
            continue;
        unrecorded_bytes_ = 0;
        co_await shift_.save();
        due = shift_.access.now() + pace.progress;
    }
}

std::string Shipper::delay() const {
    const Duration age = sealed_.empty() ? Duration() : shift_.access.now() - sealed_.front().at;
    if (age > kSlowUpload)
        return "an upload to the store has not ended for " + span_text(age / milliseconds(1));
    const bool is_outrun = shift_.access.now() < outrun_until_ && shift_.progress.is_in_gap();
    return source_trouble_.empty() && is_outrun ? outrun_ : source_trouble_;
}

std::string Shipper::inexact_server() const {
    return shift_.access.now() - inexact_since_ > kInexactShownAfter ? inexact_server_ : "";
}

}  // namespace asterias::backup
