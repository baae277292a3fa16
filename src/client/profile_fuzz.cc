// The file of a profile.
#include <cstdlib>

#include "client/login.h"

using namespace asterias;

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* bytes, size_t size) {
    const auto profile = app::parse_profile({reinterpret_cast<const char*>(bytes), size});
    if (profile && !profile->user.empty() &&
        app::parse_profile(text_of(*profile)).value() != *profile)
        std::abort();
    return 0;
}
