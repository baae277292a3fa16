// edge/shared/commands/waiting.h: commands that wait until there is something for them, such as
// BLPOP. The node runs the command once. If there is nothing, the command waits in the queues of
// its keys (feed/waiters.h), and runs again when it is called. It begins when everything before it
// on its connection is answered, and nothing behind it is read meanwhile.
#pragma once

#include "edge/shared/context.h"

namespace asterias::edge {

void wait_for(Client& client, const resp::CommandSpec& spec, kv::Command command);
// Answers as after a time-out, or with an error. Returns false if the client does not wait.
bool unblock(Client& client, bool with_error);

}  // namespace asterias::edge
