// Commands on single places (geo.c of Redis 7.0). Searches are in search_commands.cc.
#include "facet/geo/grid.h"
#include "facet/zset/sorted_set.h"

namespace asterias::kv {
namespace {

// Replies with `show(point)` for each member that the arguments name.
Reply each_place(Run& run, const Reply& absent, Reply (*show)(geo::Point)) {
    const SortedSet set(run, 0);
    if (set.is_other_type()) return Reply::error(kWrongType);
    Reply reply = Reply::list();
    size_t bytes = 0;
    for (const Bytes& member : run.c.values) {
        const auto score = set.score(member);
        reply.items.push_back(score ? show(geo::point_of(*score)) : absent);
        bytes += reply.items.back().content_bytes();
        if (bytes > kReplyBytesMax) return Reply::error(kReplyTooLong);
    }
    return reply;
}

}  // namespace

Reply geoadd(Run& run) {
    std::span<const Bytes> words = run.c.values;
    bool if_new = false, if_present = false, counts_changed = false;
    for (; !words.empty(); words = words.subspan(1)) {
        if (is_word(words[0], "nx"))
            if_new = true;
        else if (is_word(words[0], "xx"))
            if_present = true;
        else if (is_word(words[0], "ch"))
            counts_changed = true;
        else
            break;
    }
    if (words.empty() || words.size() % 3 != 0 || (if_new && if_present))
        return Reply::error(kSyntaxError);
    std::vector<Scored> places;
    places.reserve(words.size() / 3);
    for (; !words.empty(); words = words.subspan(3)) {
        geo::Point point;
        if (auto error = geo::parse_point(words, point)) return std::move(*error);
        if (is_too_long(words[2])) return Reply::error(kNameTooLong);
        places.push_back({words[2], geo::score_at(point)});
    }
    SortedSet set(run, 0);
    if (set.is_other_type()) return Reply::error(kWrongType);
    int64_t added = 0, changed = 0;
    for (const auto& [member, score] : places) {
        const auto old = set.score(member);
        if ((old ? if_new : if_present) || old == score) continue;
        set.put(member, old, score);
        if (set.exceeds_effects()) return Reply::error(kEffectsTooLong);
        ++(old ? changed : added);
    }
    if (added + changed) {
        set.store();
        run.notify(0, "zadd");
    }
    return Reply::number(added + (counts_changed ? changed : 0));
}

Reply geodist(Run& run) {
    const auto& words = run.c.values;
    if (words.size() > 3) return Reply::error(kSyntaxError);
    double unit = 1;
    if (words.size() == 3)
        if (auto error = geo::parse_unit(words[2], unit)) return std::move(*error);
    const SortedSet set(run, 0);
    if (set.is_other_type()) return Reply::error(kWrongType);
    const auto from = set.score(words[0]), to = set.score(words[1]);
    if (!from || !to) return Reply::nil();
    const double meters = geo::meters_between(geo::point_of(*from), geo::point_of(*to));
    return geo::distance_reply(meters / unit);
}

Reply geohash(Run& run) {
    return each_place(run, Reply::nil(), [](geo::Point point) {
        return Reply::bulk(Bytes::copy(geo::geohash_text(point)));
    });
}

Reply geopos(Run& run) { return each_place(run, Reply::nil_array(), geo::point_reply); }

}  // namespace asterias::kv
