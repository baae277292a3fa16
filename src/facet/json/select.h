// facet/json/select.h: finds the values of a document that a path matches.
//
// 1. The matches come in the order of RedisJSON: a container's own items before those further down.
// 2. Each value that is looked at counts as work, and each match as memory (limits.def).
// Threading: one owner.
#pragma once

#include <span>

#include "facet/json/document.h"
#include "facet/json/path.h"

namespace asterias::rejson {

struct Match {
    Value value;            // as it was when it matched
    Node* parent;           // its container, or Document::top()
    uint32_t position = 0;  // in that container
    uint32_t depth = 0;     // the number of containers around it
};
using Matches = std::vector<Match>;

// Requires: the document exists.
Matches select(Document& document, std::span<const Step> steps);

}  // namespace asterias::rejson
