// facet/etcd/directory.h: the etcd ports of the nodes, and the secret of tokens. They belong to one
// cluster, and so are one key in the keyspace of locks, which no backup has. A new cluster thus has
// an empty store, into which a backup can be restored. Threading: pure functions.
#pragma once

#include "core/store/run.h"
#include "facet/etcd/steps.h"

namespace asterias::etcd {

Directory read_directory(kv::Run& run);
Directory announce(kv::Run& run, const Announcement& announcement);

}  // namespace asterias::etcd
