// asterias top: the cluster, live: drawn again and again on a terminal, one picture below the other
// elsewhere.
#include <algorithm>
#include <chrono>
#include <csignal>
#include <cstdarg>
#include <cstdio>
#include <ctime>
#include <poll.h>
#include <sys/ioctl.h>
#include <termios.h>
#include <unistd.h>

#include "app/cli/commands.h"
#include "base/text.h"
#include "client/console/json_output.h"
#include "client/console/terminal.h"
#include "client/console/text.h"
#include "client/picture.h"

namespace asterias::app {
namespace {

using SteadyClock = std::chrono::steady_clock;

volatile std::sig_atomic_t ended = 0;

void on_end(int) { ended = 1; }

__attribute__((format(printf, 1, 2))) std::string line(const char* form, ...) {
    char text[512];
    va_list arguments;
    va_start(arguments, form);
    std::vsnprintf(text, sizeof text, form, arguments);
    va_end(arguments);
    return text;
}

std::string number(const std::optional<double>& value, const char* form = "%.0f") {
    if (!value) return "-";
    char text[32];
    std::snprintf(text, sizeof text, form, *value);
    return text;
}

std::vector<std::string> lines_of(const Picture& p) {
    const auto id = [](uint64_t n) { return std::to_string(n); };
    const auto answering = std::count_if(p.nodes.begin(), p.nodes.end(),
                                         [](const Picture::Node& n) { return n.answers; });
    std::vector<std::string> all = {
        line("cluster %s  %s  %td of %zu nodes answer, %zu groups", p.cluster.c_str(),
             utc_text(1000 * std::time(nullptr), "%TZ").c_str(), answering, p.nodes.size(),
             p.groups.size()),
        line("%-5s %-21s %10s %7s %7s %7s %8s %6s", "node", "redis", "commands/s", "clients",
             "sync us", "read us", "max us", "gap ms")};
    for (const auto& n : p.nodes) {
        const auto reads = n.reads.value_or(Probe::Seen{});
        const bool read = reads.reads > 0;
        all.push_back(line(
            "%-5s %-21s %10s %7s %7s %7s %8s %6s", id(n.node).c_str(), n.door.c_str(),
            number(n.commands).c_str(), n.answers ? number(n.connections).c_str() : "-",
            number(n.sync_us).c_str(), read ? id(reads.median_us).c_str() : "-",
            read ? id(reads.max_us).c_str() : "-", reads.gap_ms ? id(*reads.gap_ms).c_str() : "-"));
        if (!n.answers)
            all.push_back(
                line("      it does not answer%s%s", n.http.empty() ? "" : " at ", n.http.c_str()));
        else if (!reads.trouble.empty())
            all.push_back("      not measured: " + shown(reads.trouble));
    }
    all.push_back("");
    all.push_back(line("%-5s %-21s %10s %7s %8s %9s %8s", "group", "keyspace", "commands/s",
                       "leader", "term", "copies up", "behind"));
    for (const auto& g : p.groups) {
        const auto& s = g.said;
        all.push_back(line("%-5s %-21s %10s %7s %8s %9s %8s", id(s.group).c_str(),
                           s.keyspace.c_str(), number(g.commands).c_str(), s.leader_text().c_str(),
                           id(s.term).c_str(), s.up().c_str(),
                           s.leads() ? id(g.behind).c_str() : "?"));
        if (s.why) all.push_back("      stopped: " + *s.why);
        if (s.damage && !s.why) all.push_back("      damaged: " + *s.damage);
        if (s.below) all.push_back("      " + *s.below);
    }
    return all;
}

json::Object json_of_node(const Picture::Node& n) {
    const auto tenths = [](double value) { return json::Fixed{value, 1}; };
    json::Object node = json::Object()
                            .add("node", n.node)
                            .add("answers", n.answers)
                            .add("door", n.door)
                            .add("http", n.http)
                            .add("commands_per_second", n.commands.transform(tenths))
                            .add("connections", json::Fixed{n.connections, 0})
                            .add("sync_us", n.sync_us.transform(tenths));
    if (const auto& r = n.reads)
        node.add("reads", json::Object()
                              .add("count", r->reads)
                              .add("median_us", r->median_us)
                              .add("max_us", r->max_us)
                              .add("longest_gap_ms", r->gap_ms)
                              .add("trouble", r->trouble));
    return node;
}

json::Object json_of_group(const Picture::Group& g) {
    const auto& s = g.said;
    return json::Object()
        .add("group", s.group)
        .add("leader", s.leader)
        .add("term", s.term)
        .add("copies", s.copies)
        .add("wanted", s.wanted)
        .add("heard", s.heard)
        .add("behind", g.behind)
        .add("well", s.well())
        .add("keyspace", s.keyspace)
        .add("commands_per_second",
             g.commands.transform([](double rate) { return json::Fixed{rate, 1}; }));
}

json::Object json_of(const Picture& p) {
    return json::Object()
        .add("cluster", p.cluster)
        .add("seconds", json::Fixed{p.seconds, 3})
        .add("nodes", json::Array::of(p.nodes, json_of_node))
        .add("groups", json::Array::of(p.groups, json_of_group));
}

// Keys come one by one and unseen, and what was on the screen comes back at the end.
class Screen {
public:
    explicit Screen(bool drawn)
        : live_(drawn && ::isatty(STDOUT_FILENO) == 1),
          keys_(::tcgetattr(STDIN_FILENO, &before_) == 0) {
        if (!live_) return;
        if (keys_) {
            termios raw = before_;
            raw.c_lflag &= ~static_cast<tcflag_t>(ECHO | ICANON);
            ::tcsetattr(STDIN_FILENO, TCSANOW, &raw);
        }
        write_controls(stdout, "\x1b[?1049h\x1b[?25l");
    }
    ~Screen() {
        if (!live_) return;
        write_controls(stdout, "\x1b[?25h\x1b[?1049l");
        if (keys_) ::tcsetattr(STDIN_FILENO, TCSANOW, &before_);
    }
    bool live() const { return live_; }

    // What does not fit is left out, and that it is.
    void draw(const std::vector<std::string>& lines) const {
        winsize size{24, 80, 0, 0};
        ::ioctl(STDOUT_FILENO, TIOCGWINSZ, &size);
        const size_t rows = std::max<size_t>(size.ws_row, 4),
                     columns = std::max<size_t>(size.ws_col, 20);
        std::string out = "\x1b[H";
        const size_t room = lines.size() + 1 > rows ? rows - 2 : lines.size();
        for (size_t i = 0; i < room; ++i)
            out += cut(without_controls(lines[i]), columns) + "\x1b[K\n";
        if (room < lines.size())
            out += "... and " + std::to_string(lines.size() - room) + " more lines\x1b[K\n";
        out += cut(keys_ ? "q quits" : "Ctrl-C quits (no terminal to read keys from)", columns) +
               "\x1b[K\x1b[J";
        write_controls(stdout, out);
    }
    // Until then; false: it is to end.
    bool wait(SteadyClock::time_point until) const {
        while (!ended) {
            const auto left =
                std::chrono::duration_cast<std::chrono::milliseconds>(until - SteadyClock::now());
            // Keys are also read if the picture has taken the whole interval.
            const int left_ms = std::max(static_cast<int>(left.count()), 0);
            pollfd input{STDIN_FILENO, POLLIN, 0};
            if (::poll(&input, live_ && keys_ ? 1 : 0, left_ms) <= 0) {
                if (left_ms == 0) return true;
                continue;
            }
            char key = 0;
            const ssize_t n = ::read(STDIN_FILENO, &key, 1);
            if (n <= 0 || key == 'q' || key == 'Q') return false;
        }
        return false;
    }

private:
    termios before_{};
    const bool live_, keys_;
};

int print_once(Photographer& photographer, const TopOptions& options, const Caller& caller) {
    if (auto first = photographer.take(); !first) return unreachable(first.error(), caller);
    const timespec interval{options.interval_ms / 1000, options.interval_ms % 1000 * 1'000'000};
    nanosleep(&interval, nullptr);
    const auto picture = photographer.take();
    if (!picture) return unreachable(picture.error(), caller);
    if (options.json)
        print_json(json_of(*picture));
    else
        for (const auto& each : lines_of(*picture))
            std::puts(each.c_str());
    return picture->well() ? kDone : kCheckFailed;
}

// Nobody answers: it is shown, and looked at again; only who never did ends it.
int show(Photographer& photographer, const TopOptions& options, const Caller& caller) {
    auto picture = photographer.take();
    if (!picture) return unreachable(picture.error(), caller);
    const Screen screen(!options.json);
    for (auto next = SteadyClock::now(); !ended;) {
        const auto lines =
            picture ? lines_of(*picture)
                    : std::vector<std::string>{"no node answers: " + picture.error().context};
        if (options.json) {
            print_json(picture ? json_of(*picture)
                               : json::Object().add("error", picture.error().context));
        } else if (screen.live()) {
            screen.draw(lines);
        } else {
            for (const auto& each : lines)
                std::puts(each.c_str());
            std::puts("");
        }
        if (std::fflush(stdout) != 0) return kFailed;  // whoever read it is gone
        next = std::max(next + std::chrono::milliseconds(options.interval_ms), SteadyClock::now());
        if (!screen.wait(next)) break;
        picture = photographer.take();
    }
    return kDone;
}

}  // namespace

int run_top(const TopOptions& options) {
    const Caller caller{"top", "--node", options.json};
    auto address = TRY_OR_EXIT(door_of(options.address, caller));
    // A password is asked for now, before the picture takes the terminal.
    if (const auto answer = http_ask(address, "GET", "/status", seconds(2));
        answer && denies_access(*answer))
        return failed(*answer, caller);
    const auto doors = TRY_OR_EXIT(RedisDoors::make(options.access, caller));
    Photographer photographer(std::move(address), doors.access());
    if (options.once) return print_once(photographer, options, caller);
    struct sigaction end{};
    end.sa_handler = on_end;
    for (const int signal : {SIGINT, SIGTERM, SIGHUP})
        ::sigaction(signal, &end, nullptr);
    return show(photographer, options, caller);
}

}  // namespace asterias::app
