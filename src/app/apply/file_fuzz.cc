// A file of any bytes is read or refused, and what is read can be printed.
#include <cstdint>

#include "app/apply/file.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    using namespace asterias::app::apply;
    const auto file = read_file({reinterpret_cast<const char*>(data), size}, "f",
                                [](bool, const std::string& name) { return name; });
    if (file) toml_of(file->state);
    return 0;
}
