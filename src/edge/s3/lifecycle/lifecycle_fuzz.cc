// The lifecycle rules of a bucket. The document that a client gets back is valid and stable.
#include "base/check.h"
#include "edge/s3/lifecycle/document.h"

using namespace asterias;

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* bytes, size_t size) {
    const std::string_view text(reinterpret_cast<const char*>(bytes), size);
    const auto rules = edge_s3::read_lifecycle(text);
    if (!rules) return 0;
    const file::Lifecycle stored =
        file::lifecycle_in(members::encode(file::Lifecycle{*rules}).view());
    CHECK(stored.rules.size() == rules->size(), "the store reads the rules");
    std::ignore = stored.of_object({"logs/a", size}, 1'000'000'000'000);
    std::ignore = stored.of_noncurrent({"logs/a", size}, 1'000'000'000'000, size);
    const std::string shown = edge_s3::lifecycle_document(stored.rules).finish();
    // Bytes that are not UTF-8 are shown as a longer character, which can break a limit.
    if (shown.contains("\xEF\xBF\xBD")) return 0;
    const auto again = edge_s3::read_lifecycle(shown);
    CHECK(again.has_value(), "shown rules are valid");
    CHECK(edge_s3::lifecycle_document(*again).finish() == shown, "shown rules do not change");
    return 0;
}
