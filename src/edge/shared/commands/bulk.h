// edge/shared/commands/bulk.h: ASTERIAS.KEYS and ASTERIAS.APPLY, with which the tasks of a parallel
// job read and write.
#pragma once

#include "edge/shared/client.h"

namespace asterias::edge {

// The commands with which the tasks of a parallel job read and write.
//
//   ASTERIAS.KEYS keyspace                         returns the numbers of its partitions
//   ASTERIAS.KEYS keyspace partition prefix from   returns the next `from` or null, and some keys
//
// The keys come in order, and begin with `prefix`; `from` is what follows the prefix. No node keeps
// a cursor. If the partition was split or merged, the reply is an error and never an empty page.
//
//   ASTERIAS.APPLY key prefix
//
// The string at `key` holds commands in the form of requests. They run as one transaction, with the
// rights of the caller, and that transaction also empties the string. So they take effect once,
// however often the command is sent. Only SET, HSET, DEL and TOPIC.APPEND of names with the prefix
// are allowed, because another user may have written the string. Threading: one shard.

void list_partition(Client& client, const resp::Request& request);
void apply_staged(Client& client, const resp::Request& request);

}  // namespace asterias::edge
