// A schedule on the first line, and a description behind it.
#include "base/check.h"
#include "facet/job/schedule.h"
#include "facet/job/spec.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    using namespace asterias;
    const std::string_view text(reinterpret_cast<const char*>(data), size);
    const size_t end = text.find('\n');
    constexpr int64_t kSomeTimeMs = 1'800'000'000'000;
    if (const auto schedule = job::read_schedule(text.substr(0, end)))
        CHECK(schedule->next_after(kSomeTimeMs) > kSomeTimeMs, "a schedule has a further tick");
    if (const auto spec = job::read_spec(Bytes::copy(text.substr(end + 1))))
        CHECK(job::read_spec(Bytes::copy(job::json_of(*spec))), "a description can be read again");
    return 0;
}
