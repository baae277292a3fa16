// facet/health/probe.h: a health check that a node runs: its description, and its bytes for HTTP
// and gRPC.
#pragma once

#include <string>
#include <vector>

#include "wire/members.h"

namespace asterias::health {

// The description of a health check that a node runs. Threading: values.

enum class Status : uint8_t { Passing, Warning, Critical };
std::string_view name_of(Status status);
std::optional<Status> status_named(std::string_view name);

struct Pair {
    std::string name, value;
    auto operator<=>(const Pair&) const = default;
    WIRE_FIELDS(name, value)
};
using Pairs = std::vector<Pair>;

struct Probe {
    enum class Kind : uint8_t { None, Tcp, Http, Grpc };
    Kind kind = Kind::None;
    std::string host{};  // a numeric address or a name
    uint16_t port = 0;
    std::string path{};  // the target of HTTP, or the service of gRPC
    uint32_t every_ms = 0, timeout_ms = 0;
    // How many results in a row make the check pass, warn, or fail.
    uint32_t successes = 0, warnings = 0, failures = 0;
    std::string method = "GET", body{};
    Pairs headers{};
    bool uses_tls = false, skips_verification = false;
    std::string server_name{};
    bool follows_redirects = false;

    bool operator==(const Probe&) const = default;
    // Returns the host and the port as a URL has them.
    std::string authority() const;
    // Describes the check in its output, as in "HTTP GET http://10.0.0.7:80/health".
    std::string text() const;
    WIRE_FIELDS(kind, host, port, path, every_ms, timeout_ms, successes, warnings, failures, method,
                body, headers, uses_tls, skips_verification, server_name, follows_redirects)
};

// Whether DNS can carry this name, which may end with a dot. Its last label is not a number.
bool is_host_name(std::string_view text);
// These two return false if the text is malformed. The first takes HOST:PORT, where the host may be
// empty and `usual_port` stands for a missing port. The second takes an http or https URL.
bool set_authority(Probe& probe, std::string_view text, uint16_t usual_port = 0);
bool set_url(Probe& probe, std::string_view text);
// Turns the probe into the request that a redirect asks for. Returns false if there is none.
bool redirect(Probe& probe, std::string_view location);

// The bytes of one HTTP or gRPC check.
// 1. A verdict names at most the status of the response, never its content.
// 2. The response is read on behind the verdict, up to 64 KiB, because a server logs an error if
//    its response is cut off.
// Threading: pure; one owner.
struct Verdict {
    Status status = Status::Critical;
    std::string text{};
    std::string location{};  // of a redirect that the check follows
};

class Dialogue {
public:
    // Requires: the probe is one of HTTP or gRPC, and outlives the dialogue.
    explicit Dialogue(const Probe& probe);

    // Returns how many bytes it has consumed. The caller shows the rest again.
    size_t take(std::string_view input);
    void take_end();

    std::string output;  // the caller sends and clears it
    std::optional<Verdict> verdict;
    bool is_over = false;

private:
    size_t take_head(std::string_view input);
    size_t take_frame(std::string_view input);
    void take_message(std::string_view piece);

    const Probe& probe_;
    size_t bytes_ = 0;
    std::string message_;
};

}  // namespace asterias::health
