// The words of any command FILE.*, one on each line. The first byte chooses the command.
#include <ranges>

#include "base/check.h"
#include "facet/file_commands/requests.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    using namespace asterias;
    if (size == 0) return 0;
    constexpr int kFirst = std::to_underlying(resp::CommandId::FilePut);
    constexpr int kCount = std::to_underlying(resp::CommandId::FileStats) - kFirst + 1;
    const std::string_view text(reinterpret_cast<const char*>(data) + 1, size - 1);
    std::vector<Bytes> words;
    for (const auto line : std::views::split(text, '\n'))
        words.push_back(Bytes::copy(std::string_view(line)));
    const auto request =
        file_commands::read_request(static_cast<resp::CommandId>(kFirst + data[0] % kCount), words);
    if (!request || request->path.key.empty()) return 0;
    CHECK(file_commands::text_of(request->path) == words[0].view(),
          "the rights judge the path that the client has named");
    return 0;
}
