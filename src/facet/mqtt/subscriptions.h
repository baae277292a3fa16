// facet/mqtt/subscriptions.h: the subscriptions of all sessions, as a tree of levels. A message
// reads only the branches that match its topic.
#pragma once

#include "facet/mqtt/limits.def"
#include "facet/mqtt/store.h"

namespace asterias::mqtt {

// The next four functions require that the session's inbox exists.
Checked<> subscribe(Store& store, uint64_t session, std::string_view filter, Options options);
// Returns false if there was no such subscription.
bool unsubscribe(Store& store, uint64_t session, std::string_view filter);
// Sets or clears Member::replaying. Requires: the subscription exists.
void mark_replaying(Store& store, uint64_t session, std::string_view filter, Options options,
                    bool is_replaying);
std::vector<Subscribed> subscriptions_of(Store& store, uint64_t session,
                                         size_t limit = kSubscriptionsMax,
                                         std::string_view from = {});

struct Matches {
    std::vector<Member> members{};
    bool is_whole = true;  // false if the search stopped at kFanOutMax
};
Matches matches_of(Store& store, std::string_view topic);
// Picks the group's next member in turn. Connected members come first, and full inboxes last.
std::optional<Member> choose_in(Store& store, const std::string& group);

}  // namespace asterias::mqtt
