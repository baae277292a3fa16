// proto/trace/context.h: a trace context, in the headers traceparent and tracestate and in
// commands.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "proto/resp/request.h"

namespace asterias::trace {

// The headers traceparent and tracestate.
// Reference: W3C Trace Context, sections 3.2 and 3.3. Threading: values.

inline constexpr std::string_view kParentHeader = "traceparent", kStateHeader = "tracestate";
inline constexpr uint8_t kSampled = 1, kRandom = 2;  // the flags that are defined

struct Context {
    uint64_t trace_high = 0, trace_low = 0, span = 0;
    uint8_t flags = 0;
    std::string state{};  // a valid tracestate without optional blanks, or empty

    bool operator==(const Context&) const = default;
    bool is_sampled() const { return flags & kSampled; }
    std::string trace_id() const;  // 16 bytes
    std::string traceparent() const;
    // Returns both headers as one text, for storage.
    std::string packed() const { return traceparent() + state; }
};

// Returns nullopt if `parent` is invalid. An invalid `state` is dropped, and a long one is cut.
std::optional<Context> read_context(std::string_view parent, std::string_view state = {});
std::optional<Context> unpack(std::string_view packed);

// Finds the context among the headers of a request or a message.
class HeaderReader {
public:
    void add(std::string_view name, std::string_view value);
    // Returns nullopt unless there was exactly one traceparent, and it was valid.
    std::optional<Context> context() const;

private:
    std::string_view parent_;
    std::string state_;
    size_t parents_ = 0;
};

// Returns true for the two names, in any case.
bool is_context_header(std::string_view name);

// Writes a context into a command that sends a message, calls a service or starts a run. The
// command then is what a client with a tracing library would have sent, so the store and older
// nodes need to know nothing about it. Threading: pure functions.

enum class Carrier : uint8_t { None, Queue, Exchange, Topic, Call, QueuedCall, Run };

// What to do with a call that has a context in its headers. A message always keeps its own.
enum class IfOwn : uint8_t { Keep, Replace };

// Returns None if the command takes no context, has its own, is malformed, or has so many headers
// that two more might exceed a limit. Otherwise request[1] names the destination.
Carrier carrier_of(const resp::Request& request, IfOwn own = IfOwn::Keep);
// A node marks the context of a record with TRACED, so that its gateway may drop the context if the
// record is too large. The command line does not, because it may talk to an older node.
enum class AddedBy : uint8_t { Client, Node };
// Requires: carrier_of() has not returned None for the request.
void add_context(resp::Request& request, const Context& context, AddedBy by = AddedBy::Client);

}  // namespace asterias::trace
