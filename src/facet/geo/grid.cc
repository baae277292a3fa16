#include "facet/geo/grid.h"

#include <algorithm>
#include <cmath>

#include "facet/zset/sorted_set.h"

namespace asterias::kv::geo {
namespace {

// Masks with runs of 1, 2, 4, 8, 16 and 32 ones, between as many zeros.
constexpr uint64_t runs_of(unsigned length) { return UINT64_MAX / ((uint64_t{1} << length) + 1); }

// Puts a 0 before each bit.
uint64_t spread_bits(uint64_t bits) {
    for (unsigned length = 16; length > 0; length /= 2)
        bits = (bits | bits << length) & runs_of(length);
    return bits;
}

uint32_t even_bits(uint64_t bits) {
    for (unsigned length = 1; length < 32; length *= 2) {
        bits &= runs_of(length);
        bits |= bits >> length;
    }
    return static_cast<uint32_t>(bits);
}

uint64_t hash_of(const Cell& cell) { return spread_bits(cell.column) << 1 | spread_bits(cell.row); }

double cells_across(unsigned level) { return static_cast<double>(uint64_t{1} << level); }

// On an axis from -most to most.
uint32_t index_of(double degrees, double most, unsigned level) {
    return static_cast<uint32_t>((degrees + most) / (2 * most) * cells_across(level));
}

double edge_of(uint32_t index, double most, unsigned level) {
    return -most + index / cells_across(level) * (2 * most);
}

// ZADD can give a member any score. This converts it as Redis does on x86-64.
uint64_t bits_of(double score) {
    if (score >= 0x1p64) return 0;
    if (score >= 0) return static_cast<uint64_t>(score);
    return static_cast<uint64_t>(static_cast<int64_t>(std::max(score, -0x1p63)));
}

}  // namespace

bool Point::is_on_grid() const {
    return std::abs(longitude) <= kLongitudeMost && std::abs(latitude) <= kLatitudeMost;
}

Cell Cell::around(Point point, unsigned level) {
    return {index_of(point.longitude, kLongitudeMost, level),
            index_of(point.latitude, kLatitudeMost, level), level};
}

Rectangle Cell::bounds() const {
    return {.west = edge_of(column, kLongitudeMost, level),
            .east = edge_of(column + 1, kLongitudeMost, level),
            .south = edge_of(row, kLatitudeMost, level),
            .north = edge_of(row + 1, kLatitudeMost, level)};
}

Cell Cell::moved(int columns, int rows) const {
    const auto wrapped = [this](uint32_t index, int by) {
        return by ? (index + static_cast<uint32_t>(by)) % (uint32_t{1} << level) : index;
    };
    return {wrapped(column, columns), wrapped(row, rows), level};
}

Cell Cell::quarter(unsigned number) const {
    return {2 * column + number / 2, 2 * row + number % 2, level + 1};
}

double Cell::first_score() const {
    return static_cast<double>(hash_of(*this) << 2 * (kFinestLevel - level));
}

double Cell::end_score() const {
    return static_cast<double>((hash_of(*this) + 1) << 2 * (kFinestLevel - level));
}

double score_at(Point point) { return Cell::around(point, kFinestLevel).first_score(); }

Point point_of(double score) {
    const uint64_t bits = bits_of(score);
    const Rectangle cell = Cell{even_bits(bits >> 1), even_bits(bits)}.bounds();
    return {std::clamp((cell.west + cell.east) / 2, -kLongitudeMost, kLongitudeMost),
            std::clamp((cell.south + cell.north) / 2, -kLatitudeMost, kLatitudeMost)};
}

std::string geohash_text(Point point) {
    constexpr std::string_view kLetters = "0123456789bcdefghjkmnpqrstuvwxyz";
    const uint64_t bits = hash_of({index_of(point.longitude, kLongitudeMost, kFinestLevel),
                                   index_of(point.latitude, 90, kFinestLevel)});
    std::string text;
    for (unsigned left = 2 * kFinestLevel; left >= 5; left -= 5)
        text += kLetters[bits >> (left - 5) & 31];
    return text + kLetters[0];  // the two bits that are left make no letter
}

double meters_between_latitudes(double from, double to) {
    return kEarthMeters * std::abs(to * kRadiansPerDegree - from * kRadiansPerDegree);
}

// The haversine formula.
double meters_between(Point from, Point to) {
    const double across =
        std::sin((to.longitude * kRadiansPerDegree - from.longitude * kRadiansPerDegree) / 2);
    if (across == 0) return meters_between_latitudes(from.latitude, to.latitude);
    const double start = from.latitude * kRadiansPerDegree, end = to.latitude * kRadiansPerDegree;
    const double along = std::sin((end - start) / 2);
    const double haversine = along * along + std::cos(start) * std::cos(end) * across * across;
    return 2 * kEarthMeters * std::asin(std::sqrt(std::min(haversine, 1.0)));
}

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
