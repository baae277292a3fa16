// Searches, against a look at every member.
#include "facet/geo/search.h"

#include <cmath>

#include "base/prng.h"
#include "facet/all/calls_test_bench.h"

namespace asterias::kv::geo {
namespace {

using std::to_string;

// Counts the pairs that ranges return.
class CountingView final : public View {
public:
    explicit CountingView(const std::map<Bytes, Bytes>& state) : under_(state) {}
    std::optional<Bytes> get(const Bytes& key) override { return under_.get(key); }
    std::vector<Pair> range(const Bytes& from, const Bytes& to, size_t limit,
                            Direction direction) override {
        std::vector<Pair> found = under_.range(from, to, limit, direction);
        pairs += found.size();
        return found;
    }
    size_t pairs = 0;

private:
    MapView under_;
};

class Places : public testing::Test {
protected:
    double drawn(double most) {
        return most * (static_cast<double>(prng_.below(2'000'001)) / 1e6 - 1);
    }

    Point near(Point middle, double degrees) {
        return {std::remainder(middle.longitude + drawn(degrees), 360),
                std::clamp(middle.latitude + drawn(degrees), -85.0, 85.0)};
    }

    void fill(Point middle, double degrees, size_t count) {
        store_ = {};
        points_.clear();
        std::vector<std::string> words;
        for (size_t i = 0; i < count; ++i) {
            // A tenth of them lie at one point.
            const double score = score_at(i % 10 ? near(middle, degrees) : middle);
            points_.push_back(point_of(score));
            words.insert(words.end(), {to_string(score), to_string(i)});
        }
        const int64_t zadd = std::ranges::find(kTestRows, "zadd", &TestRow::name)->number;
        store_.run(Store::make(Op::Call, {"k"}, words, 0, zadd));
    }

    std::vector<double> found(const Query& query) {
        const std::vector<Bytes> keys = {data_key({}, 0, "k")};
        const Record record = decode_record(store_.state.at(keys[0])).value();
        const std::vector<const Record*> records = {&record};
        CountingView view(store_.state);
        Layer elements(view);
        Allowance allowance;
        const Command command = Store::make(Op::Call, {"k"});
        const Context context;
        kv::Run run(command, {}, keys, records, context, allowance, elements);
        SortedSet set(run, 0);
        const std::vector<Hit> hits = search(set, query, view).value();
        std::vector<double> meters(hits.size());
        std::ranges::transform(hits, meters.begin(), &Hit::meters);
        pairs_read_ = view.pairs;
        return meters;
    }

    std::vector<double> expected(const Query& query) const {
        std::vector<double> meters;
        for (const Point point : points_)
            if (const auto distance = query.shape.meters_to(point)) meters.push_back(*distance);
        std::ranges::sort(meters);
        if (query.order == Order::FarthestFirst) std::ranges::reverse(meters);
        meters.resize(std::min<uint64_t>(meters.size(), query.count));
        return meters;
    }

    Prng prng_{1};
    Store store_;
    std::vector<Point> points_;
    size_t pairs_read_ = 0;
};

TEST_F(Places, ASearchFindsWhatALookAtEveryMemberFinds) {
    for (const Point middle : {Point{0, 0}, Point{179.99, -40}, Point{-70, 78}}) {
        fill(middle, 0.5, 1000);
        for (int step = 0; step < 60; ++step) {
            Query query{.shape = {near(middle, 0.5), prng_.chance(0.5), 40'000 + drawn(40'000)},
                        .order = prng_.chance(0.7) ? Order::NearestFirst : Order::FarthestFirst,
                        .count = prng_.chance(0.5) ? 1 + prng_.below(200) : UINT64_MAX};
            query.shape.half_height =
                query.shape.is_box ? 40'000 + drawn(40'000) : query.shape.half_width;
            ASSERT_EQ(found(query), expected(query)) << step;
        }
    }
}

TEST_F(Places, ASearchReadsFewMembersThatItDoesNotReturn) {
    fill({13, 52}, 1, 20'000);
    const Query nearest{{{13.3, 52.4}, false, 1e6, 1e6}, Order::NearestFirst, 5};
    EXPECT_EQ(found(nearest), expected(nearest));
    EXPECT_LT(pairs_read_, 1000u);
    const Query strip{{{13.3, 52.4}, true, 1e5, 20}, Order::NearestFirst};
    EXPECT_EQ(found(strip), expected(strip));
    EXPECT_LT(pairs_read_, 2500u);
    EXPECT_EQ(found({.shape = nearest.shape, .count = 3, .takes_any = true}).size(), 3u);
    EXPECT_LT(pairs_read_, 100u);
}

TEST(Grid, APointIsFoundAgainWithinItsCell) {
    const Point point{-122.27652, 37.805186};
    EXPECT_LT(meters_between(point, point_of(score_at(point))), 0.4);
    EXPECT_EQ(geohash_text({-5.6, 42.6}).substr(0, 5), "ezs42");
    for (const double score : {-1.0, -1e300, 0.5, 1e19, 1e300})
        EXPECT_TRUE(point_of(score).is_on_grid()) << score;
}

}  // namespace
}  // namespace asterias::kv::geo
