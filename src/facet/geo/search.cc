#include "facet/geo/search.h"

#include <queue>
#include <tuple>

namespace asterias::kv::geo {
namespace {

constexpr uint64_t kReadAtOnce = 32;   // members of a cell
constexpr uint64_t kMemberWork = 128;  // of a distance, as View::expect() counts

// What is left to be read of a cell.
struct Lead {
    double meters = 0;  // that its members have at least; 0 unless the nearest are wanted
    size_t area = 0;
    Bytes from;  // a position in the set
    Cell cell;

    bool operator>(const Lead& other) const {
        return std::tie(meters, area, from) > std::tie(other.meters, other.area, other.from);
    }
};

class Search {
public:
    Search(SortedSet& set, const Query& query, View& view)
        : set_(set),
          query_(query),
          view_(view),
          seeks_nearest_(query.order == Order::NearestFirst && !query.takes_any &&
                         query.count < set.size()) {}

    std::optional<std::vector<Hit>> run() {
        const std::vector<Cell> cover = query_.shape.cover();
        for (size_t area = 0; area < cover.size(); ++area)
            add_lead(cover[area], area, {});
        while (!leads_.empty() && !has_enough()) {
            const Lead lead = leads_.top();
            leads_.pop();
            follow(lead);
            if (bytes_ > kReplyBytesMax) return std::nullopt;
        }
        if (query_.order != Order::AsStored) std::ranges::sort(hits_, before_);
        return std::move(hits_);
    }

private:
    struct Before {
        bool farthest_first;
        bool operator()(const Hit& a, const Hit& b) const {
            if (a.meters != b.meters) return (a.meters < b.meters) != farthest_first;
            return std::tie(a.area, a.scored.score, a.scored.member) <
                   std::tie(b.area, b.scored.score, b.scored.member);
        }
    };

    bool is_full() const { return hits_.size() == query_.count; }

    bool has_enough() const {
        if (!is_full()) return false;
        return query_.takes_any || (seeks_nearest_ && leads_.top().meters > hits_.front().meters);
    }

    // The members before `from` have been read.
    void add_lead(const Cell& cell, size_t area, const Bytes& from) {
        if (from >= position(cell.end_score())) return;
        if (const auto meters = query_.shape.meters_at_least(cell))
            leads_.push({seeks_nearest_ ? *meters : 0, area,
                         std::max(from, position(cell.first_score())), cell});
    }

    void follow(const Lead& lead) {
        uint64_t read = 0;
        bool was_taken = false;
        Scored last;
        set_.visit({lead.from, position(lead.cell.end_score())}, Direction::Up, kReadAtOnce,
                   [&](const Scored& scored) {
                       ++read;
                       last = scored;
                       was_taken = take(scored, lead.area);
                       return true;
                   });
        view_.expect(read * kMemberWork);
        if (read < kReadAtOnce) return;
        const Bytes rest = next_key(position(last));
        if (lead.cell.level < kFinestLevel) {
            for (unsigned number = 0; number < 4; ++number)
                add_lead(lead.cell.quarter(number), lead.area, rest);
        } else if (was_taken) {  // all members of this cell are at one point
            add_lead(lead.cell, lead.area, rest);
        }
    }

    // Once there are enough hits, they are a heap with the worst one in front.
    bool take(const Scored& scored, size_t area) {
        if (is_full() && query_.takes_any) return false;
        const auto meters = query_.shape.meters_to(point_of(scored.score));
        if (!meters) return false;
        Hit hit{scored, *meters, area};
        const bool replaces = is_full();
        if (replaces) {
            if (!before_(hit, hits_.front())) return false;
            std::ranges::pop_heap(hits_, before_);
            bytes_ -= reply_bytes(hits_.back().scored.member.size());
            hits_.pop_back();
        }
        bytes_ += reply_bytes(scored.member.size());
        hits_.push_back(std::move(hit));
        if (replaces)
            std::ranges::push_heap(hits_, before_);
        else if (is_full() && !query_.takes_any)
            std::ranges::make_heap(hits_, before_);
        return true;
    }

    SortedSet& set_;
    const Query& query_;
    View& view_;
    const bool seeks_nearest_;
    const Before before_{query_.order == Order::FarthestFirst};
    std::priority_queue<Lead, std::vector<Lead>, std::greater<>> leads_;
    std::vector<Hit> hits_;
    size_t bytes_ = 0;
};

}  // namespace

std::optional<std::vector<Hit>> search(SortedSet& set, const Query& query, View& view) {
    Query ordered = query;
    if (query.order == Order::AsStored && query.count != UINT64_MAX && !query.takes_any)
        ordered.order = Order::NearestFirst;
    return Search(set, ordered, view).run();
}

}  // namespace asterias::kv::geo
