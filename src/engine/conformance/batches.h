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

template <typename T>
std::optional<Errc> error_of(const Result<T>& result) {
    return result ? std::nullopt : std::optional(result.error().code);
}

}  // namespace asterias::engine
