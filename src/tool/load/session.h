// tool/load/session.h: Session, the protocol of one connection of the load generator. It turns
// operations into bytes and bytes into finished operations, in the order of asking.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/bytes.h"

namespace asterias::load {

enum class Operation : uint8_t {
    Set,      // with a deadline: SET ... PX
    Get,      // the key must exist
    Incr,     //
    SetWait,  // SET and WAIT 1 (Redis: at least one replica has it)
    Count,    // INCR and EXPIRE, sent together: rate limiting
    Prolong,  // GET and EXPIRE, sent together: a session; the key must exist
};

struct Request {
    Operation operation = Operation::Set;
    std::string_view key, value;
    uint64_t deadline_ms = 0;  // from now, or 0 for none; Count and Prolong need one
};

struct Finished {
    uint32_t done = 0;
    std::vector<uint32_t> failed;  // which of those done, counted from 0
    bool broken = false;           // the connection is of no use any more
    std::string first_failure;     // what the server said
};

class Session {
public:
    virtual ~Session() = default;
    // Bytes before the first request.
    virtual void greet(std::string& out) = 0;
    virtual void ask(const Request& request, std::string& out) = 0;
    // `input` is all that was received and not yet consumed; returns the bytes consumed. May answer
    // to `out`.
    virtual size_t receive(const Bytes& input, std::string& out, Finished& finished) = 0;
};

// Who it is at a door that asks for passwords; an empty password: nobody.
struct Credentials {
    std::string user, password;
};
std::unique_ptr<Session> make_resp_session(Credentials credentials = {});

}  // namespace asterias::load
