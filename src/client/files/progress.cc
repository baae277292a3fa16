#include "client/files/progress.h"

#include <algorithm>
#include <cstdio>
#include <sys/ioctl.h>
#include <unistd.h>
#include <utility>

#include "base/text.h"
#include "client/console/terminal.h"
#include "client/console/text.h"

namespace asterias::app {
namespace {

constexpr std::chrono::milliseconds kOnTerminalEvery{150}, kInLogEvery{10'000};
constexpr const char* kEraseLine = "\r\x1b[K";

size_t terminal_columns() {
    winsize size = {};
    return ::ioctl(STDERR_FILENO, TIOCGWINSZ, &size) == 0 && size.ws_col > 10 ? size.ws_col : 80;
}

}  // namespace

ProgressLine::ProgressLine(bool quiet) : quiet_(quiet), is_terminal_(::isatty(STDERR_FILENO)) {}

void ProgressLine::show(const std::string& text) {
    const auto now = std::chrono::steady_clock::now();
    const bool is_first_on_terminal = is_terminal_ && !is_shown_;
    if (quiet_ ||
        (!is_first_on_terminal && now - last_ < (is_terminal_ ? kOnTerminalEvery : kInLogEvery)))
        return;
    last_ = now;
    is_shown_ = is_terminal_;
    if (is_terminal_)
        write_controls(stderr, kEraseLine + cut(without_controls(text), terminal_columns() - 1));
    else
        std::fprintf(stderr, "%s\n", text.c_str());
}

void ProgressLine::clear() {
    if (std::exchange(is_shown_, false)) write_controls(stderr, kEraseLine);
}

std::string amount_text(uint64_t done, uint64_t total) {
    if (total == 0) return size_text(done);
    return size_text(done) + " of " + size_text(total) + " (" +
           std::to_string(std::min(done, total) * 100 / total) + "%)";
}

}  // namespace asterias::app
