// Lines of a letter for the call, and its words. A line that begins with a digit lets time pass.
#include "facet/queue/queue_test_bench.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    using namespace asterias;
    using queue::Call;
    constexpr int kFirst = static_cast<int>(Call::Put);
    constexpr int kCalls = static_cast<int>(Call::ListHosts) + 1 - kFirst;
    queue::Bench bench;
    const std::string_view text(reinterpret_cast<const char*>(data), size);
    for (const auto part : std::views::split(text, '\n')) {
        const std::string_view line(part);
        if (line.empty()) continue;
        std::ignore = queue::decode<queue::Report>(Bytes::copy(line));
        if (line[0] >= '0' && line[0] <= '9') {
            bench.pass(int64_t{1} << 2 * (line[0] - '0'));
            continue;
        }
        const Call call = line[0] == 'P'   ? Call::SetPolicy
                          : line[0] == 'D' ? Call::DeletePolicy
                          : line[0] == 'L'
                              ? Call::ListPolicies
                              : static_cast<Call>(kFirst + uint8_t(line[0] - 'a') % kCalls);
        const kv::Reply reply = bench.run(call, line.substr(1));
        CHECK(reply.kind != kv::Reply::Kind::Error || bench.store.last_writes == 0,
              "a command that is refused changes nothing");
    }
    return 0;
}
