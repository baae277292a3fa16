// client/picture.h: a cluster at one moment, as all its nodes tell of it: what `asterias top`
// shows. Threading: one owner; it asks the nodes on threads of its own.
#pragma once

#include <chrono>
#include <condition_variable>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <thread>
#include <vector>

#include "client/client.h"
#include "wire/admin/status.h"

namespace asterias::app {

// What a client of one node meets: ten reads a second through its Redis door, timed. A read is
// linearizable, so it needs the leader and a majority: what it waits for, every client waits for.
// Threading: a thread of its own; take() from any.
class Probe {
public:
    struct Seen {
        size_t reads = 0;                    // since the last take()
        uint64_t median_us = 0, max_us = 0;  // of those
        std::optional<uint64_t> gap_ms;      // longest time without an answer, since the first one
        std::string trouble;                 // why there is none now; empty: there is
    };

    Probe(port::Address door, Access access);
    ~Probe();
    Seen take();

private:
    using Clock = std::chrono::steady_clock;
    void run();
    // False: asking again would not help.
    bool read_once();
    void failed(const std::string& why);

    const port::Address door_;
    const Access access_;
    std::optional<RespClient> client_;
    std::mutex mutex_;
    std::condition_variable stopping_;
    bool stop_ = false;
    std::vector<uint64_t> micros_;
    std::optional<Clock::time_point> answered_;
    uint64_t gap_ms_ = 0;
    std::string trouble_ = "no answer yet";
    std::thread thread_;  // last: it uses the others
};

struct Picture {
    struct Node {
        uint64_t node = 0;
        std::string door, http;  // http empty: nobody told of it
        bool answers = false;
        std::optional<double> commands;  // a second; no value: not known yet
        std::optional<double> sync_us;   // mean of the interval; no value: none was made
        double connections = 0;
        std::optional<Probe::Seen> reads;
    };
    struct Group {
        admin::NodeStatus::Group said;  // by its leader, else by whoever holds it
        std::optional<double> commands;
        uint64_t behind = 0;  // entries that the last copy lacks, as its leader knows
    };
    std::string cluster;
    double seconds = 0;  // since the picture before
    std::vector<Node> nodes;
    std::vector<Group> groups;

    bool well() const;
};

class Photographer {
public:
    Photographer(port::Address first, Access access)
        : http_{{0, std::move(first)}}, access_(std::move(access)) {}
    // Error: no node answered at all.
    Result<Picture> take();

private:
    struct Said {
        std::optional<admin::NodeStatus> view;
        std::map<std::string, double> counters;
    };
    using Clock = std::chrono::steady_clock;
    void learn();
    std::map<uint64_t, Said> ask_all(Error& trouble);
    void add_nodes(Picture& picture, std::map<uint64_t, Said>& said);
    void add_groups(Picture& picture, const std::map<uint64_t, Said>& said);
    // The growth of a counter over all its labels that begin so, a second.
    std::optional<double> rate(uint64_t node, const Said& now, const std::string& name) const;

    std::map<uint64_t, port::Address> http_;  // by node; 0: the first, until it said who it is
    const Access access_;
    std::map<uint64_t, std::unique_ptr<Probe>> probes_;
    std::map<uint64_t, std::map<std::string, double>> before_;
    std::optional<Clock::time_point> taken_, learnt_;
    std::set<uint64_t> answered_;  // the last time
    bool complete_ = false;        // all nodes were known and answered
    double seconds_ = 0;
};

}  // namespace asterias::app
