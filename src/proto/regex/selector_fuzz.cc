// The first line is a pattern, and the rest is a name.
#include <algorithm>
#include <cstdint>

#include "base/check.h"
#include "proto/regex/pattern.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    using namespace asterias::regex;
    const std::string_view text(reinterpret_cast<const char*>(data), size);
    const std::string_view source = text.substr(0, text.find('\n'));
    const std::string_view name = text.substr(std::min(size, source.size() + 1), 255);
    const std::string prefix = required_prefix(source);
    const auto selector = Selector::compile(source);
    CHECK(!selector || !selector->selects(name) || name.starts_with(prefix),
          "a selected name begins with the required prefix");
    return 0;
}
