// engine/conformance/batches.h: short forms of keys, batches and errors, for tests of engines.
#pragma once

#include <optional>
#include <string_view>

#include "port/engine.h"

namespace asterias::engine {

inline Bytes b(std::string_view text) { return Bytes::copy(text); }

inline port::EngineBatch put(std::string_view key, std::string_view value) {
    port::EngineBatch batch;
    batch.put(b(key), b(value));
    return batch;
}

// Writes the batch as a replica usually does.
inline Result<port::EngineSeq> write_aside(port::Engine& engine, port::EngineBatch batch) {
    port::EngineBatch refused;
    return engine.begin_write(std::move(batch))->finish(refused);
}

template <typename T>
std::optional<Errc> error_of(const Result<T>& result) {
    return result ? std::nullopt : std::optional(result.error().code);
}

}  // namespace asterias::engine
