// facet/json/parse.h: turns JSON text into values.
#pragma once

#include "facet/json/value.h"

namespace asterias::rejson {

struct Parsed {
    Value value;
    size_t depth = 0;    // of its arrays and objects; 0 for a scalar
    double largest = 0;  // the greatest magnitude of a fraction in one of its arrays
};

// Of two members with one name, the first keeps its place and gets the later value.
// Throws Refusal, with the words of RedisJSON.
Parsed parse(Workspace& work, std::string_view text);

}  // namespace asterias::rejson
