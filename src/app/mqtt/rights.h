// app/mqtt/rights.h: the rights that a user needs to make a feed or a bridge. Both copy messages
// without any later check. Threading: pure functions.
#pragma once

#include "edge/shared/users/account.h"

namespace asterias::app {

// Returns false if the filter may match a topic that the user may not receive.
bool may_receive_all(const edge::User& user, std::string_view filter);
bool may_use_all_topics(const edge::User& user);

}  // namespace asterias::app
