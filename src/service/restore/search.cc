#include "service/restore/search.h"

#include <map>

#include "port/co_try.h"

namespace asterias::restore {
namespace {

using backup::SegmentName;

class Search {
public:
    Search(Reader& reader, const History& history, Wish wish)
        : reader_(reader), history_(history), wish_(wish) {}

    port::Task<Result<>> run() {
        const std::vector<SegmentName> names = segments_to_search(history_, wish_.to_ms);
        for (const SegmentName& name : names) {
            if (usable && (!wish_.to_ms || name.time_ms <= usable->moment.label_ms)) break;
            if (nearest && name.time_ms < nearest->moment.label_ms - kDistanceMsMax) break;
            const auto segment = CO_TRY(co_await read(name));
            if (!segment) continue;
            const bool follows = CO_TRY(co_await has_predecessors(name, segment->stored_through));
            if (!follows) continue;
            for (const stream::Moment& moment : segment->moments)
                consider({moment, name, segment->lineage});
        }
        co_return Result<>();
    }

    std::optional<Found> nearest, usable;  // only the first one may be inexact against the wish
    std::string damage;                    // the first file that could not be used

private:
    port::Task<Result<std::optional<backup::Segment>>> read(SegmentName name) {
        const auto known = is_sound_.find(name);
        if (known != is_sound_.end() && !known->second) co_return std::nullopt;
        auto segment = co_await reader_.segment_of(name);
        if (!segment && !is_loss(segment.error())) co_return std::unexpected(segment.error());
        is_sound_[name] = segment.has_value();
        if (segment) co_return std::move(*segment);
        if (damage.empty()) damage = segment.error().context;
        co_return std::nullopt;
    }

    // Checks the segments that were being uploaded beside this one, which a crash may have lost.
    port::Task<Result<bool>> has_predecessors(SegmentName name, uint64_t stored_through) {
        for (uint64_t number = name.number; number > 0 && --number > stored_through;) {
            const auto other =
                history_.segments.lower_bound({name.timeline, number, name.shift, INT64_MIN});
            if (other == history_.segments.end() || other->number != number ||
                other->shift != name.shift) {
                if (damage.empty()) damage = "segment " + std::to_string(number) + " is missing";
                co_return false;
            }
            if (!is_sound_.contains(*other)) CO_TRY(co_await read(*other));
            if (!is_sound_[*other]) co_return false;
        }
        co_return true;
    }

    void consider(const Found& found) {
        const stream::Moment& moment = found.moment;
        if (wish_.to_ms && !is_near(moment, *wish_.to_ms)) return;
        const auto rank = [this](const stream::Moment& m) {
            return std::pair(wish_.to_ms ? m.label_ms : 0, m.number);
        };
        if (!nearest || rank(moment) > rank(nearest->moment)) nearest = found;
        if (!wish_.allows_inexact && !moment.is_exact()) return;
        if (!usable || rank(moment) > rank(usable->moment)) usable = found;
    }

    Reader& reader_;
    const History& history_;
    const Wish wish_;
    std::map<SegmentName, bool> is_sound_;
};

std::string why_inexact(const stream::Moment& moment) {
    const auto server = std::ranges::find(moment.wal, false, &stream::WalPosition::is_exact);
    return "the moment " + text_of_label(moment.label_ms) +
           " lacks the exact position of PostgreSQL (" + server->server + ")";
}

}  // namespace

port::Task<Result<Found>> find_moment(Reader& reader, const History& history, Wish wish,
                                      std::vector<std::string>& notes) {
    Search search(reader, history, wish);
    CO_TRY(co_await search.run());
    if (!search.nearest && !search.damage.empty())
        co_return fail(Errc::Corrupt, search.damage + ". Choose an earlier time with --to");
    if (!search.nearest && wish.to_ms) co_return no_moment_at(history, *wish.to_ms);
    if (!search.nearest) co_return fail(Errc::NotFound, "the store has no moment yet");
    const stream::Moment& nearest = search.nearest->moment;
    if (!search.usable || search.usable->moment.label_ms < nearest.label_ms - kDistanceMsMax)
        co_return fail(Errc::Conflict,
                       why_inexact(nearest) +
                           ", and so do those just before it. Choose another time, or add "
                           "--inexact to restore that server only as far as its WAL was archived");
    if (!search.damage.empty())
        notes.push_back(
            "a later moment may have been passed over, because an upload was not "
            "finished or a file is lost: " +
            search.damage);
    if (search.usable->moment.number != nearest.number)
        notes.push_back(why_inexact(nearest) + ", so an earlier one is used. See --inexact");
    co_return std::move(*search.usable);
}

}  // namespace asterias::restore
