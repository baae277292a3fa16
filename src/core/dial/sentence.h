// core/dial/sentence.h: what a keyspace does when the network is cut, for people. Threading: pure.
#pragma once

#include <string>

#include "core/dial/dial.h"

namespace asterias::dial {

// One sentence with its full stop. `copies` is the number that the keyspace wants, which is N in
// the mode `ap`.
std::string in_a_partition(Mode mode, const Terms& terms, uint32_t copies);

}  // namespace asterias::dial
