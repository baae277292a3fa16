// engine/rocks/packs/engine_internal.h: an engine that keeps large values in packs, and all else
// in the tables of another engine. It has the contract of port/engine.h.
#pragma once

#include "engine/rocks/packs/store_internal.h"

namespace asterias::engine::packs {

// `tables` refers to `below`, and `files` lives as long as `below`. Errors: those of a read.
Result<std::unique_ptr<port::Engine>> open(std::unique_ptr<port::Engine> below, Tables tables,
                                           Files& files, Options options);

}  // namespace asterias::engine::packs
