// edge/zookeeper/words.h: the four-letter words, which probes and exporters send in place of a
// handshake. They need no login, so no answer has a path or an address. Threading: one shard.
#pragma once

#include "edge/zookeeper/door.h"

namespace asterias::edge_zookeeper {

bool is_word(std::string_view letters);
// `done` may be called inside.
void answer_word(DoorParts& parts, const std::string& word,
                 std::function<void(const std::string&)> done);

}  // namespace asterias::edge_zookeeper
