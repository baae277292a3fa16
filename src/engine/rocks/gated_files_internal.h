// engine/rocks/gated_files_internal.h: tables and packs reach the device through port::DiskGate.
#pragma once

#include <memory>

#include <rocksdb/env.h>

#include "port/disk_gate.h"

namespace asterias::engine {

// The arguments outlive the result.
std::unique_ptr<rocksdb::Env> make_gated_env(rocksdb::Env* base, port::DiskGate& gate);

}  // namespace asterias::engine
