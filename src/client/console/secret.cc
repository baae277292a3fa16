#include "client/console/secret.h"

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <fcntl.h>
#include <termios.h>
#include <unistd.h>

#include "client/console/limits.def"
#include "client/console/text_file.h"

namespace asterias::app {
namespace {

constexpr char kInterrupt = '\x03';

// The terminal echoes nothing, and Ctrl-C is a letter: a process that died of it would leave the
// terminal silent.
class Silence {
public:
    explicit Silence(int fd) : fd_(fd), tty_(::tcgetattr(fd, &before_) == 0) {
        if (!tty_) return;
        termios silent = before_;
        silent.c_lflag &= ~static_cast<tcflag_t>(ECHO | ISIG);
        ::tcsetattr(fd_, TCSAFLUSH, &silent);
    }
    ~Silence() {
        if (!tty_) return;
        ::tcsetattr(fd_, TCSAFLUSH, &before_);
        std::fputs("\n", stderr);
    }
    bool tty() const { return tty_; }

private:
    termios before_{};
    const int fd_;
    const bool tty_;
};

bool is_wide(std::string_view saved) { return newline_of(saved).size() > 1; }

std::string first_line_of(std::string_view text) {
    text = text.substr(0, text.find('\n'));
    return std::string(text.substr(0, text.size() - text.ends_with('\r')));
}

// Reads one byte at a time, because the rest of the input belongs to another reader. A line in a
// wide encoding keeps its end, which spellings_of() needs.
Result<std::string> read_saved_line(int fd, bool is_terminal) {
    std::string line;
    for (std::string_view end = "\n"; !line.ends_with(end) || line.size() % end.size() != 0;) {
        char c = 0;
        const ssize_t n = ::read(fd, &c, 1);
        if (n < 0 && errno == EINTR) continue;
        if (n < 0) return fail(Errc::InvalidArgument, std::strerror(errno));
        if ((n == 0 && line.empty()) || (is_terminal && c == kInterrupt))
            return fail(Errc::InvalidArgument, "it is empty");
        if (n == 0) break;
        if (line.size() == kSmallFileBytesMax)
            return fail(Errc::InvalidArgument, "its line is longer than 256 KiB (pem-bytes-max)");
        line += c;
        end = newline_of(line);
    }
    return is_wide(line) ? line : first_line_of(line);
}

// Random bytes may begin like a wide encoding, and then stay as they are.
std::string as_typed(const std::string& saved) {
    std::string text = as_utf8(saved).value_or(saved);
    if (is_wide(saved)) return first_line_of(text);
    if (text.ends_with('\r')) text.pop_back();
    return text;
}

}  // namespace

std::optional<std::string> read_secret(int fd, const std::string& prompt) {
    const Silence silence(fd);
    if (silence.tty()) std::fprintf(stderr, "%s: ", prompt.c_str());
    const auto line = read_saved_line(fd, silence.tty());
    return line ? std::optional(as_typed(*line)) : std::nullopt;
}

std::optional<std::string> ask_secret(const std::string& prompt) {
    const int tty = ::open("/dev/tty", O_RDWR | O_CLOEXEC | O_NOCTTY);
    if (tty < 0) return std::nullopt;
    auto secret = read_secret(tty, prompt);
    ::close(tty);
    return secret;
}

Result<std::string> secret_in(const std::string& path) {
    const int fd = ::open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NOCTTY);
    if (fd < 0) return fail(Errc::InvalidArgument, path + ": " + std::strerror(errno));
    auto line = read_saved_line(fd, false);
    ::close(fd);
    if (!line) return fail(Errc::InvalidArgument, path + ": " + line.error().context);
    return as_typed(*line).empty() ? "" : *line;
}

Result<std::string> password_in(const std::string& path) { return as_typed(TRY(secret_in(path))); }

std::vector<std::string> spellings_of(const std::string& passphrase) {
    const std::string typed = as_typed(passphrase);
    if (typed.empty()) return {passphrase};
    std::vector<std::string> all{typed};
    for (const std::string& other : {is_wide(passphrase) ? first_line_of(passphrase) : passphrase,
                                     passphrase, std::string(kByteOrderMark) + typed, typed + '\r'})
        if (std::ranges::count(all, other) == 0) all.push_back(other);
    return all;
}

}  // namespace asterias::app
