// edge/http/route.h: requests, responses, and the routes that make one of the other.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>

#include "edge/shared/guard.h"
#include "port/task.h"
#include "proto/http/request.h"
#include "wire/json/writer.h"

namespace asterias::edge_http {

inline constexpr std::string_view kJson = "application/json";
inline constexpr std::string_view kProblem = "application/problem+json";
inline constexpr std::string_view kText = "text/plain";

struct Request : http::Head {
    std::map<std::string, std::string> query;  // decoded; of a repeated name the last value
    Bytes body;
    port::PeerIdentity peer;
    bool encrypted = false;
    edge::User user;
    std::string evidence;  // header lines for the response, if a command has run on keys
    bool has_run = false;  // it has passed Gateway::run(), which counts its refusals
    // A handler that may wait for long sets this. It is called when the client has gone.
    std::move_only_function<void()> give_up;
};

// The connection of an event stream.
class Viewer {
public:
    virtual size_t unsent() const = 0;
    // These two may end the connection, which destroys the source later.
    virtual void send_event(const Bytes& text) = 0;
    virtual void finish() = 0;

protected:
    ~Viewer() = default;
};

// Makes the events of one connection, which owns it.
class EventSource {
public:
    virtual ~EventSource() = default;
    virtual void start(Viewer& viewer) = 0;
    // Whether a user with these new rights may go on reading.
    virtual bool is_within(const users::Rights& /*rules*/) const { return true; }
};

struct Response {
    int code = 200;
    std::string_view type;  // a literal
    Bytes body;
    std::string headers;       // further lines, each with its CR LF
    bool took_effect = false;  // so a shortage of memory must not turn it into TRYAGAIN
    bool stream = false;       // the connection then receives the events of `source`,
    std::shared_ptr<EventSource> source{};  // or else those of its door
    bool omits_body = false;  // it answers HEAD, and `headers` have the length if it is known
};

Response json_response(std::string json, int code = 200);
// RFC 9457. A first word of `detail` in capitals is also the member `code`. `members` are further
// ones.
Response problem(int code, std::string_view detail, const json::Object& members = {});
// For a handler that does not wait.
port::Task<Response> at_once(Response response);

// Which requests reach a route; see gate.h.
enum class Rule : uint8_t {
    Probe,     // open, as Options::open says
    Status,    // the same, until the cluster stores a user
    Order,     // GET as Status; a POST must not come from a web page
    File,      // a known Host
    Operator,  // a known Host, no other origin, a user with asterias.view or asterias.operate
    Users,     // the same, but with ACL LIST or ACL SETUSER
    Data,      // the same, but the commands check the rights
};

// The request outlives the task.
using Handler = std::function<port::Task<Response>(Request&)>;

struct Route {
    std::string path;          // a star at its end matches anything; the longest match wins
    std::string_view methods;  // "GET, POST"; HEAD works wherever GET does
    Rule rule;
    Handler handler;
};

// A file of the program. `type` and `content` live for ever.
Route file_route(std::string path, std::string_view type, std::string_view content);

// Whether the value of If-None-Match names this tag.
bool names_tag(std::string_view condition, std::string_view tag);

}  // namespace asterias::edge_http
