// Lines of a letter and a command. The letter chooses one of two copies, or lets time pass and the
// copies meet. Each line also goes to the decoders.
#include "facet/ap/cell.h"
#include "facet/ap/copy_test_bench.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    using namespace asterias;
    std::array copies{ap::TestCopy(1), ap::TestCopy(2)};
    const auto meet = [&copies] {
        for (size_t i = 0; i < 3; ++i) {
            copies[i % 2].sweep();
            copies[i % 2].take_all_of(copies[1 - i % 2]);
        }
    };
    const std::string_view text(reinterpret_cast<const char*>(data), size);
    for (const auto part : std::views::split(text, '\n')) {
        const std::string_view line(part);
        if (line.empty()) continue;
        if (const auto cell = ap::decode_cell(Bytes::copy(line)))
            CHECK(ap::decode_cell(encode(*cell)).has_value(), "a cell can be stored again");
        std::ignore = ap::parse_context({}, line);
        std::ignore = members::decode<ap::Report>(Bytes::copy(line));
        if (line[0] == 't') {
            for (ap::TestCopy& copy : copies)
                copy.store.now_ms += 1000;
            meet();
        } else if (const auto made = ap::translated(line.substr(1))) {
            const kv::Command& command = made->command;
            if (command.keys.size() == 1 && command.op != kv::Op::MSet && !command.has_facet())
                copies[line[0] & 1].run(command);
        }
    }
    meet();
    meet();
    CHECK(copies[0].root() == copies[1].root(), "copies that have met are equal");
    return 0;
}
