// facet/names/search.h: SERVICE.LIST, FIND and WATCH, answered from a directory.
// 1. A search walks the smallest index that holds all its results, in the order of the IDs.
// 2. One reply looks at kLookedMax entries at most, divided by the number of conditions. So a page
//    may be short or empty though more follow, as with SCAN.
// 3. A client that applies the replies of a watch in order has the result of FIND whenever `more`
//    is 0. A cursor that this directory cannot continue is answered with `reset`, and from the
//    start.
// Threading: pure.
#pragma once

#include <functional>

#include "facet/names/directory.h"
#include "facet/names/limits.def"
#include "facet/names/requests.h"

namespace asterias::names {

// The references outlive it.
struct Searching {
    const Directory& directory;
    const Search& search;
    std::function<bool(std::string_view name)> may_read{};  // empty: all names
    bool is_stale = false;                                  // the replies say so
    uint64_t epoch = 0;  // differs from that of every other directory that gives cursors
};

kv::Reply list_services(const Searching& asked);
kv::Reply find_instances(const Searching& asked);

struct Watched {
    kv::Reply reply;
    bool is_news = true;
    // Without news: only a change with this topic, or of a link, can bring some. Empty: any can.
    std::string topic{};
    uint64_t next_change = 0;  // of the directory
};
// The caller knows that the changes before `quiet_until` do not concern the watch.
Watched watch_instances(const Searching& asked, uint64_t quiet_until = 0);
// False if the next reply would have `reset`.
bool can_continue(const Searching& asked, uint64_t quiet_until = 0);
// Adds the topics that a change has.
void add_topics(const Directory::Change& change, std::set<std::string>& topics);

}  // namespace asterias::names
