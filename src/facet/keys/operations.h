// facet/keys/operations.h: evaluates the operations on keys of any type.
#pragma once

#include "core/store/run.h"

namespace asterias::kv {

// expiry.cc
Reply ttl(Run& run);
Reply expire_at(Run& run);
Reply persist(Run& run);
// commands.cc
Reply del(Run& run);
Reply exists(Run& run);
Reply type(Run& run);
Reply rename(Run& run);
Reply copy(Run& run);
Reply object(Run& run);
Reply version(Run& run);

}  // namespace asterias::kv
