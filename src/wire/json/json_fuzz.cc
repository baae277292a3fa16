// Any bytes as a document, whose strings must be UTF-8, and as data, which must not change.
#include "base/check.h"
#include "wire/json/json.h"

using namespace asterias;

namespace {
void check_texts(const json::Value& value) {
    CHECK(json::is_utf8(value.text.view()), "a document holds only UTF-8");
    for (const json::Value& item : value.items)
        check_texts(item);
}
}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* bytes, size_t size) {
    const std::string_view data(reinterpret_cast<const char*>(bytes), size);
    if (const auto document = json::parse(Bytes::literal(data))) check_texts(*document);
    CHECK(json::from_base64(data).value_or("").size() <= size, "decoding does not grow");
    CHECK(json::parse(Bytes::copy(json::quoted(data))), "any text can be quoted");
    std::string written;
    json::append_bytes(written, data);
    const json::Value read = json::parse(Bytes::copy(written)).value();
    const json::Value* encoded = read.find("base64");
    CHECK((encoded ? json::from_base64(encoded->text.view()) : read.text.str()) == data,
          "data comes back unchanged");
    return 0;
}
