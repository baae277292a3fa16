#include "proto/trace/context.h"

#include <algorithm>
#include <vector>

#include "base/ascii.h"
#include "base/big_endian.h"
#include "proto/http/message.h"
#include "proto/trace/limits.def"
#include "wire/json/json.h"
#include "wire/json/writer.h"

namespace asterias::trace {
namespace {

constexpr std::string_view kParentForm = "vv-tttttttttttttttttttttttttttttttt-pppppppppppppppp-ff";
constexpr size_t kEntriesMost = 32, kEntryPartBytesMost = 256;

bool is_digit_or_lower(char c, char last) {
    return (c >= '0' && c <= '9') || (c >= 'a' && c <= last);
}

// A version after 00 may append fields.
bool has_parent_form(std::string_view text) {
    constexpr size_t kSize = kParentForm.size();
    if (text.size() < kSize || text.starts_with("ff")) return false;
    if (text.size() > kSize && (text.starts_with("00") || text[kSize] != '-')) return false;
    for (size_t i = 0; i < kSize; ++i)
        if (kParentForm[i] == '-' ? text[i] != '-' : !is_digit_or_lower(text[i], 'f')) return false;
    return true;
}

bool is_state_entry(std::string_view value) {
    const std::string_view key = http::cut(value, "=");
    const auto fits_key = [](char c) {
        return is_digit_or_lower(c, 'z') || std::string_view("_-*/@").contains(c);
    };
    const auto fits_value = [](char c) { return c >= ' ' && c <= '~' && c != '='; };
    return !key.empty() && key.size() <= kEntryPartBytesMost && is_digit_or_lower(key[0], 'z') &&
           !value.empty() && value.size() <= kEntryPartBytesMost &&
           std::ranges::all_of(key, fits_key) && std::ranges::all_of(value, fits_value);
}

// The newest entries come first, so the last ones are left out.
std::string usable_state(std::string_view rest) {
    std::string state;
    for (size_t entries = 0; !rest.empty() && entries < kEntriesMost;) {
        const std::string_view entry = http::trimmed(http::cut(rest, ","));
        if (entry.empty()) continue;
        if (!is_state_entry(entry)) return "";
        const std::string_view comma = entries++ > 0 ? "," : "";
        if (state.size() + comma.size() + entry.size() > kStateBytesMax) break;
        state.append(comma).append(entry);
    }
    return state;
}

// A queued call has the lowest limit, of 64 headers. The headers of a queue have 128 KiB.
constexpr size_t kOtherHeadersMost = 62, kTableBytesMost = 16 * 1024;
// The head of a call has 60 KiB, and a queued call 1 MiB in all. These sizes leave room for a
// context, and for the framing of the other headers.
constexpr size_t kCallHeadBytesMost = 58 * 1024, kQueuedCallBytesMost = 1022 * 1024;

struct Shape {
    std::string_view name;
    Carrier carrier;
    size_t first_option;
};
constexpr Shape kShapes[] = {
    {"queue.put", Carrier::Queue, 3},      {"exchange.publish", Carrier::Exchange, 4},
    {"topic.append", Carrier::Topic, 3},   {"service.call", Carrier::Call, 4},
    {"flow.call", Carrier::QueuedCall, 4}, {"flow.start", Carrier::Run, 3},
};

const Shape* shape_of(const resp::Request& request) {
    for (const Shape& shape : kShapes)
        if (request.size() >= shape.first_option && http::is_named(request[0].view(), shape.name))
            return &shape;
    return nullptr;
}

// A keyword with its values.
struct Option {
    std::span<const Bytes> words;

    bool is(std::string_view keyword) const { return http::is_named(words[0].view(), keyword); }
    bool is_header_of_context() const { return is("header") && is_context_header(words[1].view()); }
};

// Returns nullopt if the last option lacks a value.
std::optional<std::vector<Option>> options_of(const resp::Request& request, const Shape& shape) {
    std::vector<Option> options;
    for (auto rest = request.arguments().subspan(shape.first_option); !rest.empty();) {
        const Option next{rest};
        const bool is_switch = next.is("tombstone") || next.is("once") || next.is("traced");
        const size_t size = next.is("header") ? 3 : is_switch ? 1 : 2;
        if (size > rest.size()) return std::nullopt;
        options.push_back({rest.first(size)});
        rest = rest.subspan(size);
    }
    return options;
}

bool table_takes_context(const Bytes& text) {
    if (text.size() > kTableBytesMost) return false;
    const json::Value table = json::parse_or_null(text.view());
    return table.kind == json::Value::Kind::Object && !table.has(kParentHeader) &&
           !table.has(kStateHeader);
}

// Requires: `table` is a JSON object. Its text is kept, so that no number changes its type.
std::string table_with(std::string_view table, const Context& context) {
    json::Object added;
    added.add(kParentHeader, context.traceparent());
    if (!context.state.empty()) added.add(kStateHeader, context.state);
    if (!table.contains('"')) return added.text();
    return std::string(table.substr(0, table.rfind('}'))) + ',' + added.text().substr(1);
}

}  // namespace

std::string Context::trace_id() const { return big_endian(trace_high) + big_endian(trace_low); }

std::string Context::traceparent() const {
    return "00-" + to_hex(trace_id()) + "-" + to_hex(big_endian(span)) + "-" +
           to_hex(big_endian(flags, 1));
}

std::optional<Context> read_context(std::string_view parent, std::string_view state) {
    parent = http::trimmed(parent);
    if (!has_parent_form(parent)) return std::nullopt;
    const auto number_at = [parent](size_t at, size_t digits) {
        return to_number(parent.substr(at, digits), 16).value_or(0);
    };
    Context context{.trace_high = number_at(3, 16),
                    .trace_low = number_at(19, 16),
                    .span = number_at(36, 16),
                    .flags = static_cast<uint8_t>(number_at(53, 2) & (kSampled | kRandom))};
    if ((context.trace_high | context.trace_low) == 0 || context.span == 0) return std::nullopt;
    context.state = usable_state(state);
    return context;
}

std::optional<Context> unpack(std::string_view packed) {
    if (packed.size() < kParentForm.size()) return std::nullopt;
    return read_context(packed.substr(0, kParentForm.size()), packed.substr(kParentForm.size()));
}

void HeaderReader::add(std::string_view name, std::string_view value) {
    if (http::is_named(name, kParentHeader)) {
        parent_ = value;
        ++parents_;
    } else if (http::is_named(name, kStateHeader)) {
        state_.append(value).append(",");
    }
}

std::optional<Context> HeaderReader::context() const {
    return parents_ == 1 ? read_context(parent_, state_) : std::nullopt;
}

bool is_context_header(std::string_view name) {
    return http::is_named(name, kParentHeader) || http::is_named(name, kStateHeader);
}

Carrier carrier_of(const resp::Request& request, IfOwn own) {
    const Shape* shape = shape_of(request);
    const auto options = shape ? options_of(request, *shape) : std::nullopt;
    if (!options) return Carrier::None;
    const bool replaces = own == IfOwn::Replace && (shape->carrier == Carrier::Call ||
                                                    shape->carrier == Carrier::QueuedCall);
    size_t headers = 0, head_bytes = 0;
    for (const Option& option : *options) {
        // PROPERTIES describes a message exactly as an AMQP client has sent it.
        if (option.is("properties") || is_context_header(option.words[0].view()) ||
            (option.is("headers") && !table_takes_context(option.words[1])) ||
            (option.is_header_of_context() && !replaces))
            return Carrier::None;
        if (option.is("header") && !option.is_header_of_context()) ++headers;
        if (option.is("header")) head_bytes += option.words[1].size() + option.words[2].size();
    }
    const bool is_queued = shape->carrier == Carrier::QueuedCall;
    if ((is_queued || shape->carrier == Carrier::Call) &&
        request[2].size() + request[3].size() + head_bytes > kCallHeadBytesMost)
        return Carrier::None;
    if (is_queued && request.content_bytes() > kQueuedCallBytesMost) return Carrier::None;
    return headers > kOtherHeadersMost ? Carrier::None : shape->carrier;
}

void add_context(resp::Request& request, const Context& context, AddedBy by) {
    const Shape& shape = *shape_of(request);
    const bool has_table = shape.carrier == Carrier::Queue || shape.carrier == Carrier::Exchange;
    const std::vector<Option> options = options_of(request, shape).value();
    resp::Request out;
    const auto add = [&out](const auto&... texts) { (out.push_back(Bytes::copy(texts)), ...); };
    for (const Bytes& word : request.arguments().first(shape.first_option))
        out.push_back(word);
    for (const Option& option : options) {
        if (has_table && option.is("headers")) {
            add("HEADERS", table_with(option.words[1].view(), context));
        } else if (!option.is_header_of_context()) {
            for (const Bytes& word : option.words)
                out.push_back(word);
        }
    }
    if (!has_table) {
        const auto add_header = [&](std::string_view name, std::string_view value) {
            shape.carrier == Carrier::Run ? add(name, value) : add("HEADER", name, value);
        };
        add_header(kParentHeader, context.traceparent());
        if (!context.state.empty()) add_header(kStateHeader, context.state);
        if (shape.carrier == Carrier::Topic && by == AddedBy::Node) add("TRACED");
    } else if (std::ranges::none_of(options, [](const Option& one) { return one.is("headers"); })) {
        add("HEADERS", table_with("{}", context));
    }
    request = std::move(out);
}

}  // namespace asterias::trace
