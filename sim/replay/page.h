// sim/replay/page.h: the recording of a run, and the one HTML file that replays recordings without
// any other file or network.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "base/time.h"

namespace asterias::replay {

// What happened in a run, for the page that replays it. Members are numbered from 1. Threading:
// none; one owner.

// Further messages of a run are only counted, so that a browser can open the page.
inline constexpr size_t kMessagesMax = 100'000;

struct Flight {
    Duration sent, arrived;
    uint64_t from, to;
    std::string_view kind;
    bool lost = false;
};

class Recording {
public:
    Recording(std::string_view title, size_t members);

    void message(const Flight& flight);
    // Members in the same state have the same colour. The state "down" is drawn as a cross.
    void state(Duration at, uint64_t member, std::string_view state);
    // These members cannot reach the others. An empty list ends the cut.
    void cut(Duration at, std::span<const uint64_t> side);
    void fault(Duration at, std::string_view text) { add("fault", at, text); }
    void note(Duration at, std::string_view text) { add("note", at, text); }
    void verdict(bool held, std::string_view text) { add(held ? "held" : "broken", {}, text); }

    // One line for each event: type, microseconds, text and numbers, separated by tabs.
    const std::string& lines() const { return lines_; }
    size_t messages() const { return messages_; }

private:
    void add(std::string_view type, Duration at, std::string_view text,
             std::span<const uint64_t> numbers = {});

    std::string lines_;
    std::vector<std::string> states_;
    size_t messages_ = 0;
};

// One HTML file that replays recordings, and needs no other file or network.

// All texts enter the page as the content of an element, never as markup or script.
struct Page {
    std::string title, summary;
    std::span<const Recording> runs;
};

// Refuses, before a long run, a path that cannot be written or is not meant for a page.
Result<> check_page_path(const std::string& path);
Result<> save_page(const std::string& path, const Page& page);

// The text of page.html (made by cmake/embed_text.cmake).
std::string_view page_template();

}  // namespace asterias::replay
