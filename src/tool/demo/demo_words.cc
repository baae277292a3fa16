#include "tool/demo/demo_words.h"

#include <algorithm>
#include <string_view>
#include <vector>

#include "base/prng.h"

namespace asterias::app {
namespace {

constexpr size_t kVocabulary = 3000;
constexpr uint64_t kFirstWeight = 1'000'000;  // integers give the same text on every machine

// Each rank has a word of its own: the rank in bijective numeration, with syllables as digits.
std::string word_of_rank(size_t rank) {
    constexpr std::string_view kConsonants = "tnslrmdvbz", kVowels = "aeiou";
    constexpr size_t kSyllables = kConsonants.size() * kVowels.size();
    std::string word;
    for (; rank > 0; rank = (rank - 1) / kSyllables) {
        const size_t syllable = (rank - 1) % kSyllables;
        word += kConsonants[syllable % kConsonants.size()];
        word += kVowels[(syllable + syllable / kConsonants.size()) % kVowels.size()];
    }
    return word;
}

}  // namespace

std::string generate_text(uint64_t seed, size_t words) {
    std::vector<uint64_t> weight_up_to(kVocabulary + 1);  // by rank
    for (size_t rank = 1; rank <= kVocabulary; ++rank)
        weight_up_to[rank] = weight_up_to[rank - 1] + kFirstWeight / rank;
    Prng prng(seed);
    std::string text;
    for (size_t i = 0; i < words; ++i) {
        const auto drawn = std::ranges::upper_bound(weight_up_to, prng.below(weight_up_to.back()));
        text.append(i == 0 ? "" : " ").append(word_of_rank(drawn - weight_up_to.begin()));
    }
    return text;
}

}  // namespace asterias::app
