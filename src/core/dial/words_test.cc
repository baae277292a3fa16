#include "core/dial/words.h"

#include <gtest/gtest.h>

namespace asterias::dial {
namespace {

std::string read_back(std::string_view text) {
    const auto words = parse_words(text);
    return words ? text_of(words->choice) : words.error().context;
}

TEST(Words, CaseUnitsAndSeparatorsDoNotMatter) {
    EXPECT_EQ(read_back("AGE=1.5S  Lag=7"), "age=1500ms,lag=7");
    EXPECT_EQ(read_back(" W=1, r=2,\tn=3,STRICT,deviation=0,"), "n=3,r=2,w=1,strict,deviation=0");
    EXPECT_EQ(read_back("age=60min"), "age=1h");
    EXPECT_EQ(read_back("age=0"), "linearizable");
    EXPECT_EQ(read_back("default"), "default");
    EXPECT_EQ(parse_words("own,default,context=aB"),
              (Words{.forgets = true, .is_own = true, .context = "aB"}));
}

TEST(Words, ABadWordIsToldByName) {
    for (const std::string word :
         {"fast", "age", "age=5", "age=", "age=s", "age=61min", "age=0.5ms", "age=1.2.3s",
          "age=-1s", "lag=4294967296", "lag=1s", "r=0", "w=256", "n=x", "strict=1", "deviation=-1",
          "token=", "token=00", "context="})
        EXPECT_TRUE(read_back("sloppy " + word).starts_with("'" + word + "' ")) << word;
    EXPECT_TRUE(read_back("linearizable,age=1s").starts_with("'age=1s' contradicts"));
    EXPECT_TRUE(read_back("strict,sloppy").starts_with("'sloppy' contradicts"));
    EXPECT_TRUE(read_back("linearizable,lag=1").contains("has no lag"));
    EXPECT_TRUE(read_back(" ,").contains("empty"));
    EXPECT_TRUE(read_back("a\r\nb").starts_with("'a\\x0"));
    EXPECT_TRUE(read_back(std::string(kChoiceBytesMax + 1, ',')).contains("choice-bytes-max"));
}

TEST(Words, ATokenIsReadBackAndEveryChangeOfItIsRefused) {
    Token partial, full;
    partial.note_unknown();
    partial.note({GroupId(9), LogIndex(UINT64_MAX)});
    for (uint64_t group = 1; group <= Token::kMarksMax; ++group)
        full.note({GroupId(group), LogIndex(1000 * group)});
    for (const Token& token : {Token(), partial, full}) {
        const std::string text = text_of(token);
        EXPECT_EQ(parse_words("token=" + text)->token, token);
        for (size_t at = 0; at < text.size(); ++at) {
            std::string changed = text;
            changed[at] = text[at] == '0' ? '1' : '0';
            EXPECT_FALSE(parse_token(changed)) << changed;
            EXPECT_FALSE(parse_token(text.substr(0, at)));
        }
    }
}

TEST(Sentence, IsOneAndHasTheSettings) {
    const Terms bounded{.usual = {.age_ms = 2000}};
    const Terms ap{.usual = {.writes = 1, .deviation = 10}, .keeps_siblings = true};
    const std::pair<std::string, std::string_view> cases[] = {
        {in_a_partition(Mode::Cp, {}, 5), "only a side with 3 of its 5 replicas"},
        {in_a_partition(Mode::Cp, bounded, 3), "answers reads for up to 2s"},
        {in_a_partition(Mode::Sync, {.excused = {NodeId(3)}}, 3), "except that on node 3"},
        {in_a_partition(Mode::Async, {.lag_ms = 250}, 3), "for up to 250ms, and these are lost"},
        {in_a_partition(Mode::Async, {}, 1), "its only replica"},
        {in_a_partition(Mode::Ap, ap, 3), "(N=3, R=2, W=1, sloppy), as long as no counter"},
        {in_a_partition(Mode::Ap, {.usual = {.is_strict = true}}, 3), "2 of its 3 owners"}};
    for (const auto& [sentence, part] : cases) {
        EXPECT_TRUE(sentence.contains(part)) << sentence;
        EXPECT_EQ(sentence.find('.'), sentence.size() - 1) << sentence;
    }
}

}  // namespace
}  // namespace asterias::dial
