#include "tool/demo/demo_screen.h"

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <sys/ioctl.h>
#include <unistd.h>

#include "base/ascii.h"
#include "base/text.h"
#include "client/console/json_output.h"
#include "client/console/terminal.h"

namespace asterias::app {
namespace {

using std::chrono::milliseconds;

std::string rounded(double value) {
    return grouped(static_cast<uint64_t>(std::max(value, 0.0) + 0.5));
}

struct NodeLook {
    const char *name, *meaning;
    DemoColour colour;
    const char *mark, *ascii_mark;
};
// In the order of DemoNode.
constexpr NodeLook kNodeLooks[] = {
    {"serves", "follows the leader", DemoColour::None, "●", "+"},
    {"leads", "every increment goes through it", DemoColour::Good, "★", "*"},
    {"silent", "does not report a leader", DemoColour::Waits, "○", "o"},
    {"killed", "with kill -9", DemoColour::Bad, "✗", "x"},
    {"stopped", "with SIGSTOP: alive, but does nothing", DemoColour::Bad, "✗", "x"},
    {"starting", "reads its disk, and connects", DemoColour::Waits, "○", "o"},
};

const NodeLook& look_of(DemoNode state) { return kNodeLooks[static_cast<size_t>(state)]; }
const char* name_of(DemoNode state) { return look_of(state).name; }

std::string bars(const std::vector<double>& rates, bool unicode) {
    static constexpr const char* kBlocks[] = {"▁", "▂", "▃", "▄", "▅", "▆", "▇", "█"};
    static constexpr const char* kAscii[] = {"_", ".", ".", "-", "-", "=", "=", "#"};
    double most = 1;
    for (const double rate : rates)
        most = std::max(most, rate);
    std::string text;
    for (const double rate : rates) {
        const auto level = static_cast<size_t>(std::clamp(rate / most * 7.99, 0.0, 7.0));
        text += rate <= 0 ? " " : (unicode ? kBlocks : kAscii)[level];
    }
    return text;
}

bool speaks_utf8() {
    for (const char* name : {"LC_ALL", "LC_CTYPE", "LANG"}) {
        const char* value = std::getenv(name);
        if (!value || !*value) continue;
        const std::string text = lower_case(value);
        return text.contains("utf-8") || text.contains("utf8");
    }
    return false;
}

bool set(const char* variable) {
    const char* value = std::getenv(variable);
    return value && *value;
}

winsize window() {
    winsize size{};
    if (::ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) != 0 || size.ws_col == 0) size = {24, 80, 0, 0};
    return size;
}

}  // namespace

std::string fixed(double value, int digits) {
    char text[64];
    std::snprintf(text, sizeof text, "%.*f", digits, value);
    return text;
}

std::string grouped(uint64_t n) {
    std::string text = std::to_string(n);
    for (size_t at = text.size(); at > 3;) {
        at -= 3;
        text.insert(at, ",");
    }
    return text;
}

std::string cut_to(const std::string& text, size_t columns) {
    size_t end = 0;
    for (size_t characters = 0; end < text.size(); ++end)
        if ((static_cast<unsigned char>(text[end]) & 0xc0) != 0x80 && characters++ == columns)
            break;
    return text.substr(0, end);
}

std::string in_doubt(const DemoPicture& p) {
    return grouped(p.retries) + " retries; uncertain: " + grouped(p.unknown) + " UNKNOWN, " +
           grouped(p.lost_answers) + " lost connections";
}

std::vector<DemoLine> drawn(const DemoPicture& p, bool unicode) {
    std::vector<DemoLine> lines = {{}};
    for (size_t i = 0; i < p.nodes.size(); ++i) {
        const NodeLook& look = look_of(p.nodes[i]);
        char text[160];
        std::snprintf(text, sizeof text, "  node %zu   %s  %-16s %-9s %s", i + 1,
                      unicode ? look.mark : look.ascii_mark, p.addresses[i].c_str(), look.name,
                      look.meaning);
        lines.push_back({look.colour, text});
    }
    lines.emplace_back();
    lines.push_back({DemoColour::None, "  words    " + grouped(p.words) + " acknowledged, " +
                                           rounded(p.rate) + "/s  " + bars(p.rates, unicode)});
    lines.push_back({DemoColour::None, "  gap      " + rounded(p.gap_ms) +
                                           " ms, the longest without an acknowledgement"});
    lines.push_back({DemoColour::None, "  doubt    " + in_doubt(p)});
    lines.push_back({DemoColour::None, "           With ASTERIAS.REQUEST, a retry counts once"});
    lines.push_back({DemoColour::None, "  now      " + fixed(p.seconds, 1) + " s: " + p.doing});
    return lines;
}

std::string line_of(const DemoPicture& p) {
    const std::string nodes = join_text(p.nodes, " ", name_of);
    return "  " + fixed(p.seconds, 1) + " s  " + nodes + "; " + grouped(p.words) + " words, " +
           rounded(p.rate) + "/s; gap " + rounded(p.gap_ms) + " ms; " + grouped(p.retries) +
           " retries";
}

json::Object event_of(const DemoPicture& p) {
    return json::Object()
        .add("seconds", json::Fixed{p.seconds, 3})
        .add("nodes", json::Array::of(p.nodes, name_of))
        .add("words", p.words)
        .add("rate", json::Fixed{p.rate, 0})
        .add("gap_ms", json::Fixed{p.gap_ms, 1})
        .add("retries", p.retries)
        .add("unknown", p.unknown)
        .add("lost_answers", p.lost_answers);
}

DemoScreen::DemoScreen(bool json)
    : mode_(json ? Mode::Events
            : ::isatty(STDOUT_FILENO) && !set("NO_COLOR") &&
                    std::string_view(set("TERM") ? std::getenv("TERM") : "dumb") != "dumb"
                ? Mode::Picture
                : Mode::Lines),
      unicode_(speaks_utf8()) {}

void DemoScreen::say(const std::string& text) {
    if (mode_ == Mode::Events) return;
    clear();
    std::printf("%s\n", text.c_str());
    std::fflush(stdout);
}

void DemoScreen::event(const std::string& kind, const json::Object& fields) {
    if (mode_ != Mode::Events) return;
    print_json(json::Object().add("event", kind).merge(fields));
    std::fflush(stdout);
}

void DemoScreen::show(const DemoPicture& picture) {
    const auto now = std::chrono::steady_clock::now();
    const auto every = milliseconds(mode_ == Mode::Picture  ? 100
                                    : mode_ == Mode::Events ? 1000
                                                            : 2000);
    // At once where it was taken away: the lines above it moved.
    const bool gone = mode_ == Mode::Picture && drawn_lines_ == 0;
    if (!gone && now - shown_at_ < every) return;
    shown_at_ = now;
    if (mode_ == Mode::Picture) return redraw(picture);
    event("progress", event_of(picture));
    say(line_of(picture));
}

void DemoScreen::redraw(const DemoPicture& picture) {
    static constexpr const char* kColours[] = {"", "\x1b[32m", "\x1b[31m", "\x1b[33m"};
    const winsize size = window();
    const auto lines = drawn(picture, unicode_);
    // What scrolls cannot be taken back.
    if (lines.size() + 1 > size.ws_row) return;
    std::string out = drawn_lines_ ? "\x1b[" + std::to_string(drawn_lines_) + "A" : "";
    for (const auto& line : lines) {
        const std::string colour = kColours[static_cast<size_t>(line.colour)];
        out += "\r" + colour + cut_to(without_controls(line.text), size.ws_col - 1) +
               (colour.empty() ? "" : "\x1b[0m") + "\x1b[K\n";
    }
    drawn_lines_ = lines.size();
    write_controls(stdout, out);
}

void DemoScreen::clear() {
    if (drawn_lines_) write_controls(stdout, "\x1b[" + std::to_string(drawn_lines_) + "A\r\x1b[J");
    drawn_lines_ = 0;
}

}  // namespace asterias::app
