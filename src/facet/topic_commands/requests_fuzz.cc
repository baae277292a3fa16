// The words of any command TOPIC.*, one on each line. The first byte chooses the command.
#include <ranges>

#include "base/check.h"
#include "facet/topic_commands/requests.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    using namespace asterias;
    if (size == 0) return 0;
    constexpr int kFirst = std::to_underlying(resp::CommandId::TopicAppend);
    constexpr int kCount = std::to_underlying(resp::CommandId::TopicImport) - kFirst + 1;
    const std::string_view text(reinterpret_cast<const char*>(data) + 1, size - 1);
    std::vector<Bytes> words;
    for (const auto line : std::views::split(text, '\n'))
        words.push_back(Bytes::copy(std::string_view(line)));
    const auto request = topic_commands::read_request(
        static_cast<resp::CommandId>(kFirst + data[0] % kCount), words);
    if (!request || request->offsets.empty()) return 0;
    CHECK(topic_commands::read_cursor(topic_commands::text_of(request->offsets)).value() ==
              request->offsets,
          "a cursor reads back as it was written");
    return 0;
}
