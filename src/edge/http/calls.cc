#include "edge/http/calls.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <cmath>

#include "base/hash.h"
#include "edge/shared/rows.h"
#include "port/sync.h"
#include "service/execute/fingerprint.h"
#include "wire/json/json.h"

namespace asterias::edge_http {
namespace {

using Kind = resp::ValueKind;

constexpr size_t kIdempotencyKeyMax = 256;  // idempotency-key-bytes-max

int status_of(std::string_view error) {
    static constexpr std::pair<std::string_view, int> kStatus[] = {
        {"NOPERM ", 403},
        {"WRONGTYPE ", 409},
        {"BUSYKEY ", 409},
        {"UNBLOCKED ", 409},
        {"REUSED ", 422},
        {"TRYAGAIN ", 503},
        {"CLUSTERDOWN ", 503},
        {"LOADING ", 503},
        {"UNKNOWN ", 504},
        {"OOM ", 507},
        {"ERR value is longer ", 413},
    };
    for (const auto& [start, status] : kStatus)
        if (error.starts_with(start)) return status;
    return 400;
}

template <typename Test>
bool has_command(const edge::Call& call, Test test) {
    return std::ranges::any_of(call.commands, [&](const resp::Request& command) {
        const auto resolved = resp::resolve_command(command);
        const auto* spec = std::get_if<const resp::CommandSpec*>(&resolved);
        return spec && test(**spec);
    });
}

uint64_t fingerprint_of(const edge::Call& call) {
    uint64_t hash = 0;
    const auto add = [&hash](uint64_t word) { hash = std::rotl(hash * 31, 17) ^ word; };
    add(call.database * 4U + call.transaction * 2U + call.wants_version);
    add(static_cast<uint64_t>(call.if_version.value_or(0)));
    for (const resp::Request& command : call.commands) {
        add(command.size());
        for (const Bytes& argument : command)
            add(stable_hash(argument.view()));
    }
    return hash | execute::kFingerprint;
}

// The content of a String of RFC 8941, section 3.3.3. Any other text stands for itself.
std::string unquoted(std::string_view text) {
    if (!text.starts_with('"')) return std::string(text);
    std::string content;
    for (size_t i = 1; i < text.size(); ++i) {
        if (text[i] == '"') return i + 1 == text.size() ? content : std::string(text);
        if (text.substr(i, 2) == "\\\"" || text.substr(i, 2) == "\\\\") ++i;
        content += text[i];
    }
    return std::string(text);
}

// Returns the error, or an empty text.
std::string complete(edge::Call& call, const Request& request) {
    call.peer = request.peer;
    call.user = request.user;
    if (const auto given = request.query.find("db"); given != request.query.end()) {
        const auto number = http::number_of(given->second);
        if (!number) return "ERR db takes the number of a database, not '" + given->second + "'";
        call.database = static_cast<uint16_t>(std::min<uint64_t>(*number, UINT16_MAX));
    }
    const auto key = request.header("idempotency-key").transform(unquoted);
    if (!key || !writes(call)) return "";
    if (key->empty() || key->size() > kIdempotencyKeyMax)
        return "ERR an Idempotency-Key has 1 to 256 bytes (idempotency-key-bytes-max)";
    if (has_command(call, [](auto& spec) { return spec.by != resp::CommandClass::Keyed; }))
        return "ERR an Idempotency-Key works only for commands that name their keys";
    call.once = {Bytes::copy("http:" + call.user.name + ":" + *key), fingerprint_of(call)};
    return "";
}

// An object cannot have every key, and must not look like {"base64":...}. Such a map is an array
// of pairs.
void append_map(std::string& out, const std::vector<resp::Value>& items) {
    bool object = items.size() != 2 || items[0].text.view() != "base64";
    for (size_t i = 0; i < items.size() && object; i += 2)
        object = (items[i].kind == Kind::Bulk || items[i].kind == Kind::Simple) &&
                 json::is_utf8(items[i].text.view());
    out += object ? '{' : '[';
    for (size_t i = 0; i < items.size(); i += 2) {
        if (i > 0) out += ',';
        if (!object) out += '[';
        append_value(out, items[i]);
        out += object ? ':' : ',';
        append_value(out, items[i + 1]);
        if (!object) out += ']';
    }
    out += object ? '}' : ']';
}

void append_array(std::string& out, const std::vector<resp::Value>& items,
                  void (*append)(std::string&, const resp::Value&)) {
    out += '[';
    for (const resp::Value& item : items) {
        if (&item != items.data()) out += ',';
        append(out, item);
    }
    out += ']';
}

void append_outcome(std::string& out, const resp::Value& value) {
    if (value.is_error()) return append_value(out, value);
    out += "{\"result\":";
    append_value(out, value);
    out += '}';
}

std::string text_of(double number) {
    std::array<char, 32> digits{};
    const std::string text(digits.data(), std::to_chars(digits.begin(), digits.end(), number).ptr);
    return std::isfinite(number) ? text : json::quoted(text);
}

}  // namespace

port::Task<edge::Answer> Calls::run(Request& request, edge::Call call) {
    if (const std::string wrong = complete(call, request); !wrong.empty())
        co_return edge::Answer::error(wrong);
    const auto span = tracer_.begin(request, call);
    if (span) call.trace = Bytes::copy(span->id);
    port::OneShot<edge::Answer> answered(shard_);
    request.give_up = store_.run(
        std::move(call), [&answered](edge::Answer answer) { answered.set(std::move(answer)); });
    edge::Answer answer = co_await answered;
    if (span) tracer_.end(*span, answer);
    co_return std::move(answer);
}

bool writes(const edge::Call& call) { return has_command(call, edge::writes); }

std::optional<Response> check_query(const Request& request,
                                    std::initializer_list<std::string_view> known) {
    for (const auto& [name, value] : request.query) {
        if (std::ranges::count(known, name) > 0) continue;
        std::string why = "ERR unknown parameter '" + name + "'; this request takes:";
        for (const std::string_view one : known)
            why.append(" ").append(one);
        return problem(400, why);
    }
    return std::nullopt;
}

void append_value(std::string& out, const resp::Value& value) {
    switch (value.kind) {
        case Kind::Simple:
        case Kind::Bulk:
        case Kind::BigNumber:
        case Kind::Verbatim:
            return json::append_bytes(out, value.text.view());
        case Kind::Integer:
            return json::append_integer(out, value.integer);
        case Kind::Map:
            return append_map(out, value.items);
        case Kind::Array:
        case Kind::Set:
        case Kind::Push:
            return append_array(out, value.items, append_value);
        case Kind::Error:
            out += "{\"error\":" + json::quoted(value.text.view()) + "}";
            return;
        case Kind::Double:
            out += text_of(value.real);
            return;
        case Kind::Boolean:
            out += value.integer ? "true" : "false";
            return;
        case Kind::Null:
            out += "null";
            return;
    }
}

Response response_of(const edge::Answer& answer, bool transaction) {
    const resp::Value& reply = answer.reply;
    if (reply.is_error())
        return problem(status_of(reply.text.view()), reply.text.view(),
                       answer.refused_at ? ",\"index\":" + std::to_string(*answer.refused_at) : "");
    std::string out = transaction ? "{\"results\":" : "{\"result\":";
    transaction ? append_array(out, reply.items, append_outcome) : append_value(out, reply);
    if (const execute::Evidence& evidence = answer.evidence; evidence.leader) {
        out.append(",\"leader\":").append(std::to_string(evidence.leader.value));
        out.append(",\"term\":").append(std::to_string(evidence.term.value));
        out.append(",\"revision\":").append(std::to_string(evidence.index.value));
    }
    out += '}';
    return json_response(std::move(out));
}

}  // namespace asterias::edge_http
