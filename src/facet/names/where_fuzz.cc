// The parsers of conditions, addresses and networks.
#include "base/check.h"
#include "facet/names/where.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    using namespace asterias::names;
    const std::string_view text(reinterpret_cast<const char*>(data), size);
    const Instance one{.attributes = {{"mem", "16"}, {"role", "web"}, {"zone", std::string(text)}}};
    if (const auto where = Where::parse(text)) std::ignore = where->holds(one);
    const auto address = Ip::parse(text);
    CHECK(!address || Ip::parse(address->text()) == address, "the text of an address reads back");
    if (const auto networks = Networks::parse(text, true))
        CHECK(!address || networks->allows(*address) == address->is_unicast(),
              "a list of one address allows it");
    return 0;
}
