// asterias node: lists the nodes, and drains, removes or moves one while the cluster serves.
#include <algorithm>
#include <chrono>
#include <cstdio>
#include <thread>

#include "app/cli/cluster_commands.h"
#include "app/cli/commands.h"
#include "client/console/text.h"
#include "client/doors.h"
#include "client/fields.h"

namespace asterias::app {
namespace {

using SteadyClock = std::chrono::steady_clock;

constexpr std::chrono::milliseconds kNodeLook{250};
constexpr std::chrono::seconds kTellEvery{2}, kNodeSilence{30};

std::string time_text(uint64_t s) {
    if (s < 120) return std::to_string(s) + " s";
    return s < 7200 ? std::to_string(s / 60) + " min" : std::to_string(s / 3600) + " h";
}

std::string progress_of(const json::Value& node, uint64_t seconds_left) {
    const std::string name = "node " + text_in(node, "node");
    if (node.find("stuck")) return name + " waits, because " + text_in(node, "stuck");
    const uint64_t copies = number_in(node, "copies");
    return name + ": " + std::to_string(copies) + (copies == 1 ? " copy and " : " copies and ") +
           size_text(number_in(node, "bytes_left")) + " left, about " + time_text(seconds_left);
}

void print(const json::Value& list) {
    const auto nodes = items_in(list, "nodes");
    std::vector<std::vector<std::string>> table{
        {"node", "state", "up", "address", "zone", "copies", "leads", "data"}};
    for (const json::Value& n : nodes) {
        const std::string zone = text_in(n, "zone");
        table.push_back({text_in(n, "node"), text_in(n, "state"),
                         text_in(n, "up") == "true"
                             ? "yes"
                             : "no, for " + time_text(number_in(n, "away_seconds")),
                         text_in(n, "peer"), zone.empty() ? "-" : zone, text_in(n, "copies"),
                         text_in(n, "leads"), size_text(number_in(n, "bytes"))});
    }
    std::vector<size_t> widths(table.front().size());
    for (const auto& row : table)
        for (size_t i = 0; i < row.size(); ++i)
            widths[i] = std::max(widths[i], row[i].size());
    for (const auto& row : table) {
        for (size_t i = 0; i + 1 < row.size(); ++i)
            std::printf("%-*s  ", static_cast<int>(widths[i]), row[i].c_str());
        std::puts(row.back().c_str());
    }
    for (const json::Value& n : nodes)
        if (n.find("stuck") || (n.find("bytes_left") && number_in(n, "copies")))
            std::puts(progress_of(n, number_in(n, "seconds_left")).c_str());
    for (const json::Value& move : items_in(list, "moves"))
        std::printf("Under way: %s (%s of %s).\n", text_in(move, "what").c_str(),
                    size_text(number_in(move, "sent")).c_str(),
                    size_text(number_in(move, "bytes")).c_str());
    if (const std::string next = text_in(list, "next"); !next.empty())
        std::printf("Next: %s.\n", next.c_str());
    const auto names = [&list](std::string_view field) {
        std::string all;
        for (const json::Value& name : items_in(list, field))
            all += (all.empty() ? "" : ", ") + name.text.str();
        return all;
    };
    if (const std::string unled = names("unled"); !unled.empty())
        std::printf("Not counted, because no leader answered: %s. Run asterias why.\n",
                    unled.c_str());
    if (const std::string pinned = names("pinned"); !pinned.empty())
        std::printf(
            "Placed by hand: %s. To let the balancer place one, run asterias keyspace set "
            "NAME --copies auto.\n",
            pinned.c_str());
}

class NodeChange {
public:
    NodeChange(const NodeOptions& options, const Caller& caller, port::Address address)
        : options_(options),
          caller_(caller),
          doors_(std::move(address), caller),
          number_(std::to_string(options.node)) {}

    int run() {
        if (auto there = doors_.learn(); !there) return unreachable(there.error(), caller_);
        const auto answer = doors_.ask("POST", "/v1/node?op=" + options_.op + "&node=" + number_ +
                                                   "&to=" + percent_encoded(options_.to) +
                                                   (options_.force ? "&force=1" : ""));
        if (!answer)
            return caller_.fail(kFailed,
                                "it is unknown whether the order was accepted. Run it again");
        if (answer->code != 200) return failed(*answer, caller_);
        if (text_in(parsed(answer->body), "done") == "true") return done();
        caller_.tell("the copies move by themselves. To stop that, run asterias node cancel " +
                     number_);
        return options_.no_wait ? say("under way") : follow();
    }

private:
    int follow() {
        const std::string goes_on =
            ". The order continues, and asterias node list shows the progress";
        for (auto heard = began_;; std::this_thread::sleep_for(kNodeLook)) {
            const auto answer = doors_.ask("GET", "/v1/node");
            if (answer && answer->code == 200) {
                heard = SteadyClock::now();
                doors_.answered_well();
                if (const auto code = look_at(parsed(answer->body))) return *code;
            } else if (answer) {
                doors_.pass_on(error_in(*answer));
            }
            if (SteadyClock::now() - heard > kNodeSilence)
                return caller_.fail(kUnreachable, "no node answers" + goes_on);
            if (options_.timeout_s && SteadyClock::now() - began_ > seconds(options_.timeout_s))
                return caller_.fail(kFailed, "not done within --timeout" + goes_on);
        }
    }
    // The exit code, if the order has ended.
    std::optional<int> look_at(const json::Value& list) {
        // Another node may not have heard of the order yet.
        if (number_in(list, "generation") < generation_) return std::nullopt;
        generation_ = number_in(list, "generation");
        for (const json::Value& node : items_in(list, "nodes")) {
            if (text_in(node, "node") != number_) continue;
            const std::string state = text_in(node, "state");
            if (state == "active" || (options_.op == "remove" && state != "leaving"))
                return caller_.fail(kRefused, "another order cancelled this one");
            if (state == "drained") return done();
            tell_progress(node);
            return std::nullopt;
        }
        return done();
    }
    // The node reckons with balance-rate, which disks and network may not reach.
    void tell_progress(const json::Value& node) {
        const uint64_t left = number_in(node, "bytes_left");
        bytes_ = std::max(bytes_, left);
        // A keyspace has no leader for a moment whenever its lead moves.
        if (!node.find("stuck")) moved_ = SteadyClock::now();
        if (SteadyClock::now() < next_told_ ||
            (node.find("stuck") && SteadyClock::now() < moved_ + kTellEvery))
            return;
        uint64_t time = number_in(node, "seconds_left");
        if (left < bytes_ - bytes_ / 20) {
            const auto passed = static_cast<uint64_t>((SteadyClock::now() - began_) / seconds(1));
            time = std::max(time, passed * left / (bytes_ - left));
        }
        const std::string text = progress_of(node, time);
        if (std::exchange(told_, text) != text) caller_.tell(text);
        next_told_ = SteadyClock::now() + kTellEvery;
    }
    int done() {
        const std::string node = "node " + number_;
        if (options_.op == "drain")
            caller_.tell(node + " holds no copies. Next: asterias node remove " + number_ +
                         ", or, to use it again, asterias node cancel " + number_);
        if (options_.op == "remove")
            caller_.tell(node + " is removed. Its process ends, and its directory can be deleted");
        if (options_.op == "move")
            caller_.tell("now start " + node + " with its directory at " + options_.to);
        return say("done");
    }
    int say(const char* outcome) const {
        std::printf(options_.json ? "{\"outcome\":\"%s\"}\n" : "%s\n", outcome);
        return kDone;
    }

    const NodeOptions& options_;
    const Caller& caller_;
    Doors doors_;
    const std::string number_;
    const SteadyClock::time_point began_ = SteadyClock::now();
    SteadyClock::time_point next_told_, moved_ = began_;
    uint64_t generation_ = 1, bytes_ = 0;
    std::string told_;
};

}  // namespace

int run_node(const NodeOptions& options) {
    const Caller caller{"node", "--node", options.json};
    const auto address = door_of(options.address, caller);
    if (!address) return address.error();
    if (options.op != "list") return NodeChange(options, caller, *address).run();
    const auto answer = http_ask(*address, "GET", "/v1/node", seconds(20));
    if (!answer) return unreachable(answer.error(), caller);
    if (answer->code != 200) return failed(*answer, caller);
    if (options.json)
        std::fputs(answer->body.c_str(), stdout);
    else
        print(parsed(answer->body));
    return kDone;
}

}  // namespace asterias::app
