#include "client/console/terminal.h"

#include <cerrno>
#include <cstdlib>
#include <ext/stdio_sync_filebuf.h>
#include <iostream>
#include <string>
#include <unistd.h>

#include "base/check.h"
#include "base/text.h"

namespace asterias::app {
namespace {

bool write_all(int descriptor, std::string_view text) {
    while (!text.empty()) {
        const ssize_t written = ::write(descriptor, text.data(), text.size());
        if (written < 0 && errno != EINTR) return false;
        if (written > 0) text.remove_prefix(static_cast<size_t>(written));
    }
    return true;
}

// The number of bytes at the end that the next write may complete to a character.
size_t unfinished_bytes(std::string_view text) {
    for (size_t count = 1; count <= 3 && count <= text.size(); ++count) {
        const std::string_view end = text.substr(text.size() - count);
        if (static_cast<unsigned char>(end[0]) < 0x80) break;
        if (static_cast<unsigned char>(end[0]) >= 0xC0)
            return character_bytes(end) == 0 ? count : 0;
    }
    return 0;
}

// The lock of its stream protects it. It lives as long as the process.
struct Filter {
    int descriptor;
    std::string held;  // a stream cuts long text anywhere, also within a character

    bool pass_all_but(size_t count) {
        const size_t size = held.size() - count;
        const std::string text = without_controls(std::string_view(held).substr(0, size), "\n\t");
        held.erase(0, size);
        return write_all(descriptor, text);
    }
};

ssize_t write_escaped(void* cookie, const char* bytes, size_t size) {
    Filter& filter = *static_cast<Filter*>(cookie);
    filter.held.append(bytes, size);
    return filter.pass_all_but(unfinished_bytes(filter.held)) ? static_cast<ssize_t>(size) : 0;
}

std::FILE* open_escaped(Filter& filter, int buffering, std::ostream& twin) {
    std::FILE* stream = ::fopencookie(&filter, "w", {nullptr, write_escaped, nullptr, nullptr});
    CHECK(stream != nullptr, "there is memory for a stream at the start");
    CHECK(std::setvbuf(stream, nullptr, buffering, 0) == 0, "a new stream takes any buffering");
    twin.rdbuf(new __gnu_cxx::stdio_sync_filebuf<char>(stream));
    return stream;
}

}  // namespace

void escape_standard_streams() {
    static auto* errors = new Filter{STDERR_FILENO, ""};
    stderr = open_escaped(*errors, _IONBF, std::cerr);
    if (::isatty(STDOUT_FILENO) != 1) return;
    static auto* output = new Filter{STDOUT_FILENO, ""};
    stdout = open_escaped(*output, _IOLBF, std::cout);
    const auto finish = [] {
        if (std::fflush(stdout) == 0) output->pass_all_but(0);
    };
    CHECK(std::atexit(finish) == 0, "there is room for a handler at the start");
}

void write_controls(std::FILE* stream, std::string_view text) {
    if (std::fflush(stream) == 0) write_all(stream == stdout ? STDOUT_FILENO : STDERR_FILENO, text);
}

}  // namespace asterias::app
