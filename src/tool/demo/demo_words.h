// tool/demo/demo_words.h: the text that the demo counts if it is given none. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>

namespace asterias::app {

// Returns `words` made-up words, separated by spaces. As in a natural language, frequent words are
// short, and the word of rank r occurs about 1/r as often as the first one (Zipf's law).
std::string generate_text(uint64_t seed, size_t words);

}  // namespace asterias::app
