// Any text as the URL of a Redis, as a mark, as a list of nodes, and as commands of the stream.
#include <cstdlib>
#include <ranges>

#include "tool/follow/source.h"
#include "tool/follow/steps.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* bytes, size_t size) {
    using namespace asterias::app;
    const std::string text(reinterpret_cast<const char*>(bytes), size);
    (void)follow::RedisUrl::parse("redis://" + text);
    (void)follow::NodeList::parse(text, {"host", 1}, size % 2 == 0);
    if (const auto mark = follow::Mark::parse(text); mark && mark->text() != text) std::abort();
    const Link::Cluster cluster{
        .databases = 4, .key_bytes_max = 20, .value_bytes_max = 40, .keyspaces = {"k"}};
    follow::Planner planner(cluster, 0);
    for (const auto line : std::views::split(text, '\n')) {
        asterias::psync::Command command{.end = 1};
        for (const auto word : std::views::split(line, ' '))
            command.words.emplace_back(word.begin(), word.end());
        if (command.words.empty()) continue;
        for (const follow::Step& step : planner.plan(std::move(command)).steps)
            if (step.lane > 1 || step.database >= cluster.databases) std::abort();
    }
    return 0;
}
