// facet/mqtt/subscriptions.h: the subscriptions of all sessions, as a tree of levels. A message
// reads only the branches that match its topic.
#pragma once

#include "facet/mqtt/limits.def"
#include "facet/mqtt/store.h"

namespace asterias::mqtt {

// These three require that the inbox exists.
Checked<> subscribe(Store& store, uint64_t session, std::string_view filter, Options options);
// False if there was no such subscription.
bool unsubscribe(Store& store, uint64_t session, std::string_view filter);
std::vector<Subscribed> subscriptions_of(Store& store, uint64_t session,
                                         size_t limit = kSubscriptionsMax,
                                         std::string_view from = {});

struct Matches {
    std::vector<Member> members{};
    bool is_whole = true;  // false if the search has ended at kFanOutMax
};
Matches matches_of(Store& store, std::string_view topic);
// The member whose turn it is. Those that are away come second, and full ones last.
std::optional<Member> choose_in(Store& store, const std::string& group);

}  // namespace asterias::mqtt
