#include <gtest/gtest.h>

#include "facet/hyperloglog/sketch.h"
#include "tool/follow/compare.h"

namespace asterias::app::follow {
namespace {

uint64_t sum_of(rdb::Type type, std::initializer_list<rdb::Element> elements) {
    Digest digest(type, 1000);
    for (const rdb::Element& element : elements)
        digest.add(element);
    return digest.sum();
}

TEST(Digests, OrderCountsOnlyInAList) {
    using enum rdb::Type;
    EXPECT_EQ(sum_of(Hash, {{"a", "1"}, {"b", "2"}}), sum_of(Hash, {{"b", "2"}, {"a", "1"}}));
    EXPECT_NE(sum_of(Hash, {{"a", "1"}, {"b", "2"}}), sum_of(Hash, {{"a", "2"}, {"b", "1"}}));
    EXPECT_NE(sum_of(List, {{"", "1"}, {"", "2"}}), sum_of(List, {{"", "2"}, {"", "1"}}));
}

TEST(Digests, OnlyFieldsThatHaveExpiredAreLeftOut) {
    using enum rdb::Type;
    EXPECT_EQ(sum_of(Hash, {{"a", "1"}, {"b", "2", 0, 999}}), sum_of(Hash, {{"a", "1"}}));
    EXPECT_NE(sum_of(Hash, {{"a", "1", 0, 1001}}), sum_of(Hash, {{"a", "1"}}));
}

TEST(Digests, TheSpellingOfADocumentDoesNotCount) {
    const auto of = [](std::string_view text) { return sum_of(rdb::Type::Json, {{"", text}}); };
    EXPECT_EQ(of(R"({"a":1e2,"b":"\u0041"})"), of(R"({"b": "A", "a": 100.0})"));
    EXPECT_NE(of("[1,2]"), of("[2,1]"));
    const std::string deep = std::string(100'000, '[') + std::string(100'000, ']');
    EXPECT_NE(of(deep), of("[]"));
}

TEST(Digests, OnlyTheRegistersOfAHyperLogLogCount) {
    const auto of = [](const kv::hll::Sketch& sketch) {
        return sum_of(rdb::Type::String, {{"", sketch.text()}});
    };
    kv::hll::Sketch sparse, dense;
    ASSERT_TRUE(dense.make_dense());
    dense.forget_count();
    EXPECT_EQ(of(sparse), of(dense));
    sparse.raise({1, 1});
    EXPECT_NE(of(sparse), of(dense));
}

}  // namespace
}  // namespace asterias::app::follow
