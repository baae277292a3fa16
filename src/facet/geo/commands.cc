// Commands on places, and searches (geo.c of Redis 7.0).
#include "core/store/calls.h"
#include "facet/geo/grid.h"
#include "facet/geo/search.h"
#include "facet/parse/request.h"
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

enum class Dialect : uint8_t { Radius, RadiusByMember, Search, SearchStore };

using Words = std::span<const Bytes>;
using Problem = std::optional<Reply>;

// GEOSEARCH, GEOSEARCHSTORE and the older GEORADIUS commands (geo.c of Redis 7.0).
// The arguments of a search. They are checked in Redis' order, so the first error is the same.
class SearchArguments {
public:
    SearchArguments(const Run& run, const SortedSet& set, Dialect dialect)
        : run_(run), set_(set), dialect_(dialect), words_(run.c.values) {}

    Problem parse() {
        if (Problem problem = parse_required()) return problem;
        while (!words_.empty())
            if (Problem problem = parse_option()) return problem;
        return check();
    }

    geo::Query query;
    double unit = 1;  // in meters
    bool with_distance = false, with_hash = false, with_point = false;
    bool stores_distance = false;

private:
    bool is_search() const { return dialect_ >= Dialect::Search; }

    Words take(size_t count) { return std::exchange(words_, words_.subspan(count)).first(count); }

    // True if the next word is this one and enough arguments follow. The word is taken then.
    bool takes(std::string_view option, size_t arguments = 0) {
        if (words_.size() <= arguments || !is_word(words_[0], option)) return false;
        take(1);
        return true;
    }

    Problem parse_required() {
        if (is_search()) return std::nullopt;
        if (dialect_ == Dialect::RadiusByMember && set_.size() == 0) {
            take(3);
            return std::nullopt;
        }
        Problem problem = dialect_ == Dialect::Radius ? parse_centre() : parse_member();
        return problem ? problem : parse_radius();
    }

    Problem parse_centre() {
        has_point_ = true;
        return geo::parse_point(take(2), query.shape.centre);
    }

    Problem parse_member() {
        has_member_ = true;
        const auto score = set_.score(take(1)[0]);
        if (score) query.shape.centre = geo::point_of(*score);
        if (score || set_.size() == 0) return std::nullopt;
        return Reply::error("ERR could not decode requested zset member");
    }

    Problem parse_radius() {
        has_radius_ = true;
        const Words words = take(2);
        double radius = 0;
        if (!parse_score(words[0].view(), radius)) return Reply::error("ERR need numeric radius");
        if (radius < 0) return Reply::error("ERR radius cannot be negative");
        Problem problem = geo::parse_unit(words[1], unit);
        query.shape.half_width = query.shape.half_height = radius * unit;
        return problem;
    }

    Problem parse_box() {
        query.shape.is_box = true;
        const Words words = take(3);
        double width = 0, height = 0;
        if (!parse_score(words[0].view(), width)) return Reply::error("ERR need numeric width");
        if (!parse_score(words[1].view(), height)) return Reply::error("ERR need numeric height");
        if (width < 0 || height < 0) return Reply::error("ERR height or width cannot be negative");
        Problem problem = geo::parse_unit(words[2], unit);
        query.shape.half_width = width * unit / 2;
        query.shape.half_height = height * unit / 2;
        return problem;
    }

    Problem parse_count() {
        int64_t count = 0;
        if (!parse_integer(take(1)[0].view(), count)) return Reply::error(kNotInteger);
        if (count <= 0) return Reply::error("ERR COUNT must be > 0");
        query.count = static_cast<uint64_t>(count);
        return std::nullopt;
    }

    // The key behind STORE or STOREDIST is not among the words: it is one of the keys.
    bool takes_target() {
        if (dialect_ == Dialect::SearchStore && takes("storedist")) return stores_distance = true;
        if (is_search() || targets_ + 1 >= run_.keys.size()) return false;
        stores_distance = takes("storedist");
        ++targets_;
        return stores_distance || takes("store");
    }

    Problem parse_option() {
        if (takes("count", 1)) return parse_count();
        if (is_search()) {
            if (!has_point_ && takes("frommember", 1)) return parse_member();
            if (!has_member_ && takes("fromlonlat", 2)) return parse_centre();
            if (!query.shape.is_box && takes("byradius", 2)) return parse_radius();
            if (!has_radius_ && takes("bybox", 3)) return parse_box();
        }
        if (takes("withdist"))
            with_distance = true;
        else if (takes("withhash"))
            with_hash = true;
        else if (takes("withcoord"))
            with_point = true;
        else if (takes("any"))
            query.takes_any = true;
        else if (takes("asc"))
            query.order = geo::Order::NearestFirst;
        else if (takes("desc"))
            query.order = geo::Order::FarthestFirst;
        else if (!takes_target())
            return Reply::error(kSyntaxError);
        return std::nullopt;
    }

    Problem check() const {
        const auto for_command = [this](const std::string& text) {
            return error_of("ERR exactly one of " + text + " can be specified for " +
                            std::string(find_call(run_.c.number)->name));
        };
        if (run_.keys.size() > 1 && (with_distance || with_hash || with_point))
            return error_of(std::string("ERR ") +
                            (is_search() ? "GEOSEARCHSTORE" : "STORE option in GEORADIUS") +
                            " is not compatible with WITHDIST, WITHHASH and WITHCOORD options");
        if (is_search() && !has_member_ && !has_point_)
            return for_command("FROMMEMBER or FROMLONLAT");
        if (is_search() && !has_radius_ && !query.shape.is_box)
            return for_command("BYRADIUS and BYBOX");
        if (query.takes_any && query.count == UINT64_MAX)
            return Reply::error("ERR the ANY argument requires COUNT argument");
        return std::nullopt;
    }

    const Run& run_;
    const SortedSet& set_;
    const Dialect dialect_;
    Words words_;  // that are left
    bool has_member_ = false, has_point_ = false, has_radius_ = false;
    size_t targets_ = 0;
};

Reply hit_reply(const geo::Hit& hit, const SearchArguments& asked) {
    Reply name = Reply::bulk(hit.scored.member);
    if (!asked.with_distance && !asked.with_hash && !asked.with_point) return name;
    Reply reply = Reply::list();
    reply.items.push_back(std::move(name));
    if (asked.with_distance) reply.items.push_back(geo::distance_reply(hit.meters / asked.unit));
    if (asked.with_hash)
        reply.items.push_back(Reply::number(static_cast<int64_t>(hit.scored.score)));
    if (asked.with_point) reply.items.push_back(geo::point_reply(geo::point_of(hit.scored.score)));
    return reply;
}

Reply listed(const std::vector<geo::Hit>& hits, const SearchArguments& asked) {
    Reply reply = Reply::list();
    size_t bytes = 0;
    for (const geo::Hit& hit : hits) {
        bytes += reply.items.emplace_back(hit_reply(hit, asked)).content_bytes();
        if (bytes > kReplyBytesMax) return Reply::error(kReplyTooLong);
    }
    return reply;
}

Reply store_hits(Run& run, size_t key, const std::vector<geo::Hit>& hits,
                 const SearchArguments& asked) {
    SortedSet set(Collection::replacing(run, key, Type::SortedSet, Collection::Deadline::Dropped));
    for (const auto& [scored, meters, area] : hits) {
        set.put(scored.member, std::nullopt,
                asked.stores_distance ? meters / asked.unit : scored.score);
        if (set.exceeds_effects()) return Reply::error(kEffectsTooLong);
    }
    set.store();
    return Reply::number(static_cast<int64_t>(hits.size()));
}

Reply search_places(Run& run, Dialect dialect) {
    SortedSet set(run, dialect == Dialect::SearchStore ? 1 : 0);
    if (set.is_other_type()) return Reply::error(kWrongType);
    SearchArguments asked(run, set, dialect);
    if (Problem problem = asked.parse()) return std::move(*problem);
    const auto hits = geo::search(set, asked.query, run.elements);
    if (!hits) return Reply::error(kReplyTooLong);
    if (run.keys.size() == 1) return listed(*hits, asked);
    if (dialect == Dialect::SearchStore) return store_hits(run, 0, *hits, asked);
    const size_t target = run.keys.size() - 1;
    if (!hits->empty()) run.notify(target, "georadiusstore");
    return store_hits(run, target, *hits, asked);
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

// If it stores nothing, it travels in its read-only form, which needs no entry in the log.
Translation parse_georadius(const CommandWords& asked) {
    using enum resp::CommandId;
    Translation answer = as_call(asked);
    const auto reading = asked.spec.id == GeoRadius ? GeoRadiusRo : GeoRadiusByMemberRo;
    if (auto* made = std::get_if<Translated>(&answer); made && made->command.keys.size() == 1)
        made->command.number = resp::command_spec(reading).call;
    return answer;
}

Reply georadius(Run& run) { return search_places(run, Dialect::Radius); }
Reply georadiusbymember(Run& run) { return search_places(run, Dialect::RadiusByMember); }
Reply geosearch(Run& run) { return search_places(run, Dialect::Search); }
Reply geosearchstore(Run& run) { return search_places(run, Dialect::SearchStore); }

}  // namespace asterias::kv
