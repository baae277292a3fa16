// Lines of a letter for the call, and its words. The word L stands for a lease that exists.
#include <ranges>

#include "base/check.h"
#include "facet/all/kv_test_store.h"
#include "facet/lock/requests.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    using namespace asterias;
    constexpr int kFirst = static_cast<int>(lock::Call::Grant);
    constexpr int kCalls = static_cast<int>(lock::Call::Evict) + 1 - kFirst;
    kv::Store store;
    std::vector<Bytes> leases;
    size_t turn = 0;
    const std::string_view text(reinterpret_cast<const char*>(data), size);
    for (const auto line : std::views::split(text, '\n')) {
        if (line.empty()) continue;
        const auto call = static_cast<lock::Call>(kFirst + uint8_t(line[0] - 'a') % kCalls);
        kv::Command command = lock::command_of(call, {});
        for (const auto part : std::views::split(std::string_view(line).substr(1), ' ')) {
            const std::string_view word(part);
            const bool is_lease = word == "L" && !leases.empty();
            command.values.push_back(is_lease ? leases[turn++ % leases.size()] : Bytes::copy(word));
        }
        std::ignore = lock::waiting_of(command);
        const kv::Reply reply = store.run(command);
        if (call == lock::Call::Grant && reply.kind == kv::Reply::Kind::Bulk)
            leases.push_back(reply.text);
        CHECK(reply.kind != kv::Reply::Kind::Error || store.last_writes == 0,
              "a command that is refused changes nothing");
    }
    return 0;
}
