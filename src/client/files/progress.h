// client/files/progress.h: the progress of a long command, on standard error. A terminal shows one
// line that changes, and a log gets a new line every ten seconds. Threading: one thread.
#pragma once

#include <chrono>
#include <cstdint>
#include <string>

namespace asterias::app {

class ProgressLine {
public:
    explicit ProgressLine(bool quiet);
    ProgressLine(const ProgressLine&) = delete;
    ~ProgressLine() { clear(); }

    // It prints nothing if the last line is recent.
    void show(const std::string& text);
    // Call this before anything else is printed.
    void clear();

private:
    const bool quiet_, is_terminal_;
    bool is_shown_ = false;
    std::chrono::steady_clock::time_point last_ = std::chrono::steady_clock::now();
};

// "3.0 MiB of 12.0 MiB (25%)", or only the first size if the total is 0.
std::string amount_text(uint64_t done, uint64_t total);

}  // namespace asterias::app
