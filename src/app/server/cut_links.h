// app/server/cut_links.h: the setting cut-links-file, with which `asterias dev` cuts links.
//
// 1. The file lists addresses (HOST:PORT), separated by white space. It is read 20 times a second.
// 2. A connection that the node made to a listed address falls silent in both directions, as if
//    its cable were pulled. It is closed when the address leaves the list.
// 3. A new connection to a listed address fails.
//
// Accepted connections are not touched, so a link is cut by listing each node at the other.
#pragma once

#include <memory>
#include <string>

#include "port/shard.h"

namespace asterias::app {

// `inner` with such a network. Destroy it after its connections, when the loop has ended.
std::unique_ptr<port::Shard> with_cut_links(port::Shard& inner, std::string file);

}  // namespace asterias::app
