// tool/load/generator.h: load on a cluster. In a closed loop each connection asks again when it was
// answered; with a rate, operations are due at fixed times, whatever was answered.
// A connection that breaks or is silent for too long moves to the next endpoint; an error answer
// makes it pause, so that failing fast does not look like speed. Threading: one thread, epoll.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <sys/types.h>
#include <vector>

#include "base/prng.h"
#include "base/result.h"
#include "client/tls/client_tls.h"
#include "runtime/epoll/system.h"
#include "tool/load/session.h"

namespace asterias::load {

// Latencies in buckets of at most 1.6 % width (log-linear, as HdrHistogram).
class Histogram {
public:
    void add(uint64_t nanoseconds);
    uint64_t count() const { return count_; }
    uint64_t max() const { return max_; }
    // The upper end of the bucket that holds the given part of all values; 0 if there are none.
    uint64_t quantile(double part) const;

private:
    static constexpr unsigned kSubBits = 6;  // 64 buckets per power of two
    static size_t bucket(uint64_t value);
    static uint64_t upper(size_t bucket);

    std::array<uint64_t, (64 - kSubBits + 1) << kSubBits> counts_{};
    uint64_t count_ = 0;
    uint64_t max_ = 0;
};

enum class Mode : uint8_t {
    Set,
    Get,      // a key that is not there is a failure
    Mixed,    // half Set, half Get
    Incr,     // of keys that are drawn
    IncrHot,  // of one key
    SetWait,
    Count,
    Prolong,
    Fill,          // Set, each key once, and again if that failed
    FillCounters,  // Incr in the same way
};

struct Figures;

struct Options {
    std::vector<std::string> endpoints;  // HOST:PORT; IPv6 as [HOST]:PORT
    // The protocol of a connection to this endpoint.
    std::function<std::unique_ptr<Session>(const std::string& endpoint)> session;
    Mode mode = Mode::Set;
    std::string prefix = "key";  // of the names of keys, with a colon behind it
    std::string suffix;          // behind the number
    uint32_t connections = 1;    // spread evenly over the endpoints
    uint32_t pipeline = 1;       // outstanding operations of each
    double seconds = 5;
    double warmup_seconds = 0.5;   // not counted
    uint32_t timeout_seconds = 2;  // a connection without an answer for so long is opened again
    uint64_t first_key = 0;
    uint64_t keys = 100'000;  // how many from the first; drawn uniformly, or in order to fill
    // Keys expire so long after they were written, or never if this is 0. Between two different
    // bounds each order of magnitude is drawn equally often.
    uint64_t deadline_ms_least = 0, deadline_ms_most = 0;
    double rate = 0;  // operations that are due each second; 0 for a closed loop
    uint32_t value_bytes = 256;
    uint64_t seed = 1;
    std::shared_ptr<tls::ClientContext> tls;  // null: plain; SIGPIPE is ignored where it is set
    // Asked every few milliseconds; false ends the run. May be empty.
    std::function<bool(const Figures&)> go_on;
};

struct Figures {
    // ns, of the operations that succeeded after the warm-up, since they were due
    Histogram latency;
    uint64_t acknowledged = 0;  // all that succeeded, the warm-up included
    uint64_t failed = 0;
    uint64_t reconnects = 0;
    uint64_t unsent = 0;  // due, and found no connection that had room
    double seconds = 0;
    uint64_t longest_gap_ns = 0;  // without a success
    std::string first_failure;
};

// "PREFIX:000000000007"
std::string key_name(const std::string& prefix, uint64_t number);

class Generator {
public:
    // An endpoint whose name is not known is left out. InvalidArgument: none is left. Limit: the
    // machine gives no descriptor.
    static Result<std::unique_ptr<Generator>> make(Options options);
    ~Generator();
    // Runs to the end of the time (Fill: or of the keys), and until what is under way is answered,
    // which is not counted; call once.
    Figures run();

private:
    struct Link;
    struct Endpoint {
        std::string name, host;  // as it was given
        runtime::SocketAddress address;
    };
    static Result<Endpoint> resolve(const std::string& name);
    Generator(Options options, std::vector<Endpoint> endpoints, int epoll);
    Result<void> connect(Link& link);
    // As recv(2) and send(2) on the link, under TLS if there is one.
    static ssize_t take(Link& link, void* to, size_t room);
    static ssize_t give(Link& link, const std::string& from);
    void open(Link& link, uint64_t now);
    void restart(Link& link, uint64_t now, const std::string& why);
    // Asks as much as the link has room for. With a rate, offer() asks instead.
    void ask(Link& link, uint64_t now);
    bool ask_once(Link& link, uint64_t due, uint64_t now);
    void offer(uint64_t now);
    void readable(Link& link);
    void flush(Link& link);
    void finish(Link& link, const Finished& finished, uint64_t now);
    void tick(uint64_t now);
    void wait_for_events(int milliseconds);
    void drain();
    void on_event(Link& link);
    bool fills() const { return options_.mode >= Mode::Fill; }
    std::optional<uint64_t> next_number();
    Operation next_operation();
    uint64_t next_deadline();

    Options options_;
    Prng prng_;
    const std::vector<Endpoint> endpoints_;
    std::vector<std::unique_ptr<Link>> links_;
    const runtime::Fd epoll_;
    std::string value_;
    bool draining_ = false;  // nothing is asked any more
    uint64_t next_fill_ = 0;
    std::vector<uint64_t> again_;  // numbers of keys whose filling failed
    uint64_t begin_ = 0, offered_ = 0;
    size_t next_link_ = 0;       // that is offered something
    uint64_t counted_from_ = 0;  // ns; the end of the warm-up
    uint64_t last_success_ = 0;
    Figures figures_;
};

}  // namespace asterias::load
