// Each input line is a letter for the call, then its words. It is also decoded as entry and page.
#include "base/check.h"
#include "facet/names/names_test_bench.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    using namespace asterias;
    using names::Call;
    constexpr int kFirst = static_cast<int>(Call::Register);
    constexpr int kCalls = static_cast<int>(Call::Watch) + 1 - kFirst;
    names::Bench bench;
    const std::string_view text(reinterpret_cast<const char*>(data), size);
    for (const auto part : std::views::split(text, '\n')) {
        const std::string_view line(part);
        if (line.empty()) continue;
        std::ignore = names::decode_entry(Bytes::copy(line));
        std::ignore = names::decode_page(Bytes::copy(line));
        std::ignore = names::Networks::parse(line, false);
        if (const auto owners = names::Owners::parse(line)) std::ignore = owners->of({});
        const auto call = static_cast<Call>(kFirst + uint8_t(line[0] - 'a') % kCalls);
        if (call >= Call::List) {
            bench.catch_up();
            bench.search(call, line.substr(1));
            continue;
        }
        const auto words = names::words_of(line.substr(1));
        if (words.size() < (call == Call::Report ? 3U : 1U)) continue;
        const kv::Reply reply = bench.run(call, line.substr(1));
        CHECK(reply.kind != kv::Reply::Kind::Error || bench.store.last_writes == 0,
              "a command that is refused changes nothing");
    }
    bench.catch_up();
    return 0;
}
