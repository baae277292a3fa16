// Text files and secrets, as people save them.
#include "base/check.h"
#include "client/console/secret.h"
#include "client/console/text_file.h"

using namespace asterias;

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* bytes, size_t size) {
    const std::string saved(reinterpret_cast<const char*>(bytes), size);
    const std::string text = app::plain_text(saved).value_or("");
    CHECK(!text.contains("\r\n"), "lines end with a newline alone");
    CHECK(!text.contains('\0'), "a text has no zero byte");
    CHECK(saved.empty() || !app::spellings_of(saved).front().empty(), "a passphrase stays one");
    return 0;
}
