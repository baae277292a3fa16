// edge/shared/file_commands/file_steps.h: runs the commands FILE.* on edge::Files.
// Threading: one shard.
#pragma once

#include "edge/shared/client.h"

namespace asterias::edge {

// Requires: the command is the translation of `spec`, which is a command FILE.*.
void start_on_files(Client& client, const resp::CommandSpec& spec, const kv::Command& command);

}  // namespace asterias::edge
