#include "facet/geo/words.h"

#include <cmath>

#include "facet/zset/sorted_set.h"

namespace asterias::kv::geo {

std::optional<Reply> parse_point(std::span<const Bytes> words, Point& point) {
    if (!parse_score(words[0].view(), point.longitude) ||
        !parse_score(words[1].view(), point.latitude))
        return Reply::error(kNotFloat);
    if (point.is_on_grid()) return std::nullopt;
    return error_of("ERR invalid longitude,latitude pair " + std::to_string(point.longitude) + "," +
                    std::to_string(point.latitude));
}

std::optional<Reply> parse_unit(const Bytes& word, double& meters) {
    constexpr std::pair<std::string_view, double> kUnits[] = {
        {"m", 1}, {"km", 1000}, {"ft", 0.3048}, {"mi", 1609.34}};
    for (const auto& [name, length] : kUnits) {
        if (!is_word(word, name)) continue;
        meters = length;
        return std::nullopt;
    }
    return Reply::error("ERR unsupported unit provided. please use M, KM, FT, MI");
}

Reply point_reply(Point point) {
    Reply reply = Reply::list();
    for (const double degrees : {point.longitude, point.latitude})
        reply.items.push_back({Reply::Kind::Double, 0, float_text(degrees), {}});
    return reply;
}

Reply distance_reply(double distance) {
    constexpr int64_t kParts = 10'000;
    const int64_t parts = std::llrint(distance * kParts);
    std::string fraction = std::to_string(kParts + parts % kParts);
    fraction[0] = '.';
    return Reply::bulk(Bytes::copy(std::to_string(parts / kParts) + fraction));
}

}  // namespace asterias::kv::geo
