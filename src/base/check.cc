#include "base/check.h"

#include <algorithm>
#include <cstdlib>
#include <poll.h>
#include <unistd.h>

#include "base/text.h"

namespace asterias {
namespace {
thread_local int trap_depth = 0;
}

CheckTrap::CheckTrap() { ++trap_depth; }
CheckTrap::~CheckTrap() { --trap_depth; }

void last_words(std::string text) {
    text = without_controls(text);
    text.resize(std::min<size_t>(text.size(), 4095));  // a pipe that is ready takes so much at once
    text += '\n';
    pollfd ready{STDERR_FILENO, POLLOUT, 0};
    if (::poll(&ready, 1, 0) != 1 || !(ready.revents & POLLOUT)) return;
    [[maybe_unused]] const auto written = ::write(STDERR_FILENO, text.data(), text.size());
}

void check_failed(const char* condition, const char* why, std::source_location where) {
    std::string text = std::string(where.file_name()) + ":" + std::to_string(where.line()) +
                       ": CHECK failed: " + condition + " (" + why + ")";
    if (trap_depth > 0) throw CheckFailed(text);
    last_words(std::move(text));
    std::abort();
}

}  // namespace asterias
