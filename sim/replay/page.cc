#include "sim/replay/page.h"

#include <array>
#include <cerrno>
#include <cstring>
#include <fstream>
#include <strings.h>
#include <unistd.h>

namespace asterias::replay {
namespace {

uint64_t micros(Duration time) { return static_cast<uint64_t>(time / microseconds(1)); }

std::string escaped(std::string_view text) {
    std::string out;
    for (const char& c : text)
        out += c == '<' ? "&lt;" : c == '&' ? "&amp;" : std::string_view(&c, 1);
    return out;
}

std::unexpected<Error> cannot_write(const std::string& path) {
    return fail(Errc::Io, "--view cannot write " + path + ": " + std::strerror(errno));
}

}  // namespace

Recording::Recording(std::string_view title, size_t members) : states_(members) {
    add("run", {}, title, std::array{uint64_t{members}});
}

void Recording::message(const Flight& flight) {
    if (++messages_ > kMessagesMax) return;
    add(flight.lost ? "lost" : "sent", flight.sent, flight.kind,
        std::array{flight.from, flight.to, micros(flight.arrived - flight.sent)});
}

void Recording::state(Duration at, uint64_t member, std::string_view state) {
    if (states_.at(member - 1) == state) return;
    states_[member - 1] = state;
    add("state", at, state, std::array{member});
}

void Recording::cut(Duration at, std::span<const uint64_t> side) { add("cut", at, "", side); }

void Recording::add(std::string_view type, Duration at, std::string_view text,
                    std::span<const uint64_t> numbers) {
    lines_ += std::string(type) + '\t' + std::to_string(micros(at)) + '\t';
    for (const char c : text)
        lines_ += c == '\n' || c == '\r' || c == '\t' ? ' ' : c;
    for (const uint64_t number : numbers)
        lines_ += '\t' + std::to_string(number);
    lines_ += '\n';
}

Result<> check_page_path(const std::string& path) {
    const std::string ending = path.substr(std::min(path.rfind('.'), path.size()));
    if (strcasecmp(ending.c_str(), ".html") != 0 && strcasecmp(ending.c_str(), ".htm") != 0)
        return fail(Errc::InvalidArgument,
                    "--view takes a file whose name ends in .html, not '" + path + "'");
    const std::string directory = path.substr(0, path.rfind('/') + 1) + ".";
    if (access(path.c_str(), W_OK) == 0 ||
        (errno == ENOENT && access(directory.c_str(), W_OK) == 0))
        return {};
    return cannot_write(path);
}

Result<> save_page(const std::string& path, const Page& page) {
    constexpr std::string_view kMark = "<!-- content -->";
    const std::string_view frame = page_template();
    const size_t mark = frame.find(kMark);
    std::ofstream file(path, std::ios::binary);
    file << frame.substr(0, mark) << "<h1>" << escaped(page.title) << "</h1>\n"
         << "<pre id=\"summary\">" << escaped(page.summary) << "</pre>\n";
    for (const Recording& run : page.runs)
        file << "<pre class=\"run\" hidden data-messages=\"" << run.messages() << "\">"
             << escaped(run.lines()) << "</pre>\n";
    file << frame.substr(mark + kMark.size());
    file.close();
    if (!file) return cannot_write(path);
    return {};
}

}  // namespace asterias::replay
