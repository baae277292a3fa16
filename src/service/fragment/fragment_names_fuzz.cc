// The names of files, codes, stripes, the inventory, and the messages between nodes.
#include <cstdlib>

#include "service/fragment/inventory.h"
#include "service/fragment/shapes.h"

using namespace asterias;

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* bytes, size_t size) {
    const Bytes data = Bytes::copy({reinterpret_cast<const char*>(bytes), size});
    std::ignore = fragment::Folder::named(data.view());
    std::ignore = fragment::Name::of_file({}, data.view(), NodeId(1));
    if (const auto code = chunk::code_in(data.view());
        code && chunk::code_in(text_of(*code)) != code)
        std::abort();
    if (const auto stripe = members::decode<chunk::Stripe>(data);
        stripe && stripe->is_valid() != (chunk::stripe_in({}, seal_stripe({}, *stripe)) == stripe))
        std::abort();
    if (const auto message = fragment::ToStore::in(data)) {
        const std::string path = message->name.path();
        if (!fragment::Name::of_file(message->name.folder(), path.substr(path.find('/') + 1), {}))
            std::abort();
    }
    if (const auto message = fragment::message_in<fragment::ToLoad>(data)) message->part.of(data);
    std::ignore = fragment::message_in<fragment::Names>(data);
    std::ignore = fragment::message_in<fragment::ToReport>(data);
    std::ignore = fragment::inventory_in(data);
    if (const auto inventory = members::decode<fragment::Inventory>(data);
        inventory && !fragment::inventory_in(seal(*inventory)))
        std::abort();
    if (const auto written = members::decode<fragment::WrittenShape>(data);
        written && written->shape.is_valid())
        std::ignore = fragment::assess({{written->shape, {}}},
                                       {{written->shape.group, {{{NodeId(1)}, {NodeId(2)}}}}}, {});
    return 0;
}
