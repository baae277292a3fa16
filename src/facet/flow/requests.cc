#include "facet/flow/requests.h"

#include "base/ascii.h"
#include "base/big_endian.h"
#include "base/hash.h"
#include "base/text.h"
#include "core/store/arguments.h"
#include "facet/flow/definition.h"
#include "facet/flow/placeholders.h"
#include "facet/flow/tasks.h"
#include "facet/names/path.h"
#include "facet/parse/request.h"
#include "proto/http/message.h"
#include "proto/trace/context.h"
#include "wire/json/document.h"
#include "wire/json/writer.h"

namespace asterias::flow {
namespace {

using grammar::Argument, grammar::Given, grammar::kHidden, grammar::kPair, grammar::kText,
    resp::CommandId;
using Takes = grammar::Kind;
using RequestVerb = Request::Verb;

constexpr uint64_t kTimeMsMost = kTimeMost / milliseconds(1);
constexpr size_t kCallShownBytes = 128;

std::unexpected<Error> refuse(std::string_view what, std::string_view why) {
    return fail(Errc::InvalidArgument, std::string("ERR ").append(what).append(" ").append(why));
}

struct Reading : Request {
    json::Value input{json::Value::Kind::Object, {}, {}};
    QueuedCall queued{};
    Bytes traceparent{}, tracestate{};
    uint64_t timeout_ms = 10'000, patience_ms = 86'400'000;
};
template <auto... place>
constexpr grammar::Store kInto = grammar::store_in<Reading, place...>;

Result<> copy_name(std::string& field, const Given& given, std::string_view what) {
    field = given.view();
    return is_name(field) ? Result<>() : refuse(what, kNameRule);
}

Result<> set_flow(Request& r, const Given& given) { return copy_name(r.name, given, "the name"); }
Result<> set_id(Request& r, const Given& given) { return copy_name(r.id, given, "the ID"); }
Result<> set_step(Request& r, const Given& given) {
    return copy_name(r.subject, given, "the step");
}
Result<> set_signal(Request& request, const Given& given) {
    request.data = Bytes::literal("null");
    return copy_name(request.subject, given, "the signal");
}

Result<> set_input(Reading& request, const Given& given) {
    auto input = read_data(given.text());
    if (!input) return refuse("the input", input.error().context);
    request.input = std::move(*input);
    return {};
}

Result<> set_data(Request& request, const Given& given) {
    const auto data = read_data(given.text());
    if (!data) return refuse("the data", data.error().context);
    request.data = Bytes::copy(json::document_of(*data));
    return {};
}

Result<> set_service(Request& request, const Given& given) {
    TRY(set_flow(request, given));
    if (names::is_name(request.name)) return {};
    return refuse("a queued call", "takes the name of a service, such as shop/payment");
}

Result<> set_method(Reading& request, const Given& given) {
    request.queued.method = Bytes::copy(upper_case(given.view()));
    if (http::is_token(given.view())) return {};
    return refuse("the method", "is a word such as POST");
}

Result<> set_path(Reading& request, const Given& given) {
    request.queued.path = given.text();
    if (http::is_origin_target(given.view())) return {};
    return refuse("the path", "begins with a slash, and has blanks only in the form %20");
}

Result<> add_header(Reading& request, const Given& given) {
    const std::string_view name = given.view();
    auto& headers = request.queued.headers;
    if (!http::is_token(name) || !http::is_header_value(given.words[1].view()))
        return refuse("a header", "takes a name without blanks, and one line of text");
    if (http::is_framing(http::known_field(name)))
        return refuse("the header " + std::string(name), "is set by Asterias");
    if (headers.size() == 2 * kHeadersMax)
        return refuse("a queued call", "has at most 64 headers (flow-headers-max)");
    headers.insert(headers.end(), given.words.begin(), given.words.end());
    return {};
}

Result<> set_state(Request& request, const Given& given) {
    for (size_t i = 0; i < std::size(kStateNames); ++i)
        if (kv::is_word(given.text(), kStateNames[i])) request.state = static_cast<State>(i);
    if (request.state) return {};
    return refuse("the state", "is one of running, compensating, stuck, completed and compensated");
}

Result<> set_after(Request& request, const Given& given) {
    request.after = http::number_of(given.view(), 16).value_or(0);
    return request.after ? Result<>() : refuse("AFTER", "takes 'next' of the page before");
}

// The error text of a numeric type only names the value. explain_mistake() adds the bounds.
// clang-format off
constexpr grammar::Type kWaitTime{Takes::Time, 0, kTimeMsMost, "the time to wait"};

constexpr Argument
    kFlowName{"key", "name", kText, kInto<set_flow>, "Name of the flow"},
    kNewFlowName{"key", "name", kText, kInto<set_flow>, "Name of the flow", {.flag = kHidden}},
    kDefinition{"definition", "definition", {Takes::Object}, kInto<&Request::definition>,
                "The definition, as `asterias flow check --json` prints it", {.flag = kHidden}},
    kRunId{"id", "id", kText, kInto<set_id>, "ID of the run"},
    kSignalName{"signal", "signal", kText, kInto<set_signal>, "Name of the signal"},
    kWait{"milliseconds", "wait", kWaitTime, kInto<&Request::wait_ms>, "Time to wait", {.flag = kHidden, .by_default = 30'000}},
    kServiceName{"key", "name", kText, kInto<set_service>, "Name of the service"},
    kMethod{"method", "method", kText, kInto<set_method>, "HTTP method"},
    kPath{"path", "path", kText, kInto<set_path>, "Path with its query"},
    kNewId{"ID id", "id", kText, kInto<set_id>, "ID of the run, which makes it safe to repeat the start"};

constexpr Argument kStartOptions[] = {
    {"INPUT json", "input", {Takes::Json}, kInto<set_input>, "Input of the run as JSON; by default, {}"},
    kNewId,
    {"TRACEPARENT value", "traceparent", kText, kInto<&Reading::traceparent>,
     "Trace that the steps continue, as in the header `traceparent`; an invalid value is ignored", {kHidden, kHidden}},
    {"TRACESTATE value", "tracestate", kText, kInto<&Reading::tracestate>, "Value of the header `tracestate`", {kHidden, kHidden}},
};
constexpr Argument kCallOptions[] = {
    {"BODY bytes", "body", kText, kInto<&Reading::queued, &QueuedCall::body>, "Body of the request"},
    {"HEADER name value", "header", kPair, kInto<add_header>, "Header of the request"},
    kNewId,
    {"TIMEOUT milliseconds", "timeout", {Takes::Time, 1, kCallTimeMost / milliseconds(1), "TIMEOUT"},
     kInto<&Reading::timeout_ms>, "Time for one attempt; by default, 10s"},
    {"PATIENCE milliseconds", "patience", {Takes::Time, 0, kTimeMsMost, "PATIENCE"},
     kInto<&Reading::patience_ms>, "Time for which the call waits for its service; by default, 24h"},
};
constexpr Argument kSignalOptions[] = {
    {"DATA json", "data", {Takes::Json}, kInto<set_data>, "Result of the step as JSON"},
};
constexpr Argument kStuckOptions[] = {
    {"STEP step", "step", kText, kInto<set_step>, "Apply only to the compensation of this step"},
};
constexpr Argument kResultOptions[] = {
    {"WAIT milliseconds", "wait", kWaitTime, kInto<&Request::wait_ms>, "Time to wait for the response", {.by_default = 0}},
};
constexpr Argument kListOptions[] = {
    {"NAME name", "name", kText, kInto<set_flow>, "Name of the flow", {.flag = "name"}},
    {"STATE state", "state", {.choices = "running|compensating|stuck|completed|compensated"}, kInto<set_state>,
     "List only the runs in this state: running, compensating, stuck, completed or compensated"},
    {"AFTER cursor", "after", kText, kInto<set_after>, "`next` of the previous page", {.flag = kHidden}},
    {"COUNT count", "limit", {Takes::Count, 1, kListCountMax, "COUNT (flow-count-max)"}, kInto<&Request::count>,
     "Maximum number of runs on the page", {.flag = kHidden, .by_default = kRunsListed}},
};

constexpr grammar::Command kCommands[] = {
    {CommandId::FlowStart, {kNewFlowName, kDefinition}, kStartOptions, "flow start", {"/v1/flows"}},
    {CommandId::FlowCall, {kServiceName, kMethod, kPath}, kCallOptions},
    {CommandId::FlowSignal, {kFlowName, kRunId, kSignalName}, kSignalOptions, "flow signal", {"/v1/flows/signal"}},
    {CommandId::FlowCancel, {kFlowName, kRunId}, {}, "flow cancel", {"/v1/flows/cancel"}},
    {CommandId::FlowRetry, {kFlowName, kRunId}, kStuckOptions, "flow retry", {"/v1/flows/retry"}},
    {CommandId::FlowSkip, {kFlowName, kRunId}, kStuckOptions, "flow skip", {"/v1/flows/skip"}},
    {CommandId::FlowDelete, {kFlowName, kRunId}, {}, "flow delete", {"/v1/flows/delete"}},
    {CommandId::FlowShow, {kFlowName, kRunId}, {}, "flow show", {"/v1/flows/show"}},
    {CommandId::FlowWait, {kFlowName, kRunId, kWait}, {}, "flow wait", {"/v1/flows/wait"}},
    {CommandId::FlowResult, {kFlowName, kRunId}, kResultOptions, "", {"/v1/flows/result"}},
    {CommandId::FlowList, {}, kListOptions, "flow list", {"/v1/flows"}},
};
// clang-format on

std::string explain_mistake(const grammar::Mistake& mistake) {
    if (mistake.what == grammar::Mistake::What::NoValue) return "the last option needs a value";
    if (mistake.what != grammar::Mistake::What::OutOfBounds)
        return "'" + without_controls(mistake.keyword.substr(0, 64)) +
               "' is no option here, or is given twice; there are: " + keywords_of(mistake.command);
    const grammar::Type& type = mistake.argument->type;
    return std::string(type.error) + " takes a whole number from " + std::to_string(type.least) +
           " to " + std::to_string(type.most);
}

// Checks the input against the definition, to report a missing value before any step runs.
Result<> complete_start(Reading& request) {
    const json::Value& input = request.input;
    const auto definition = read_definition(request.definition);
    if (!definition) return fail(Errc::InvalidArgument, error_text(definition.error()));
    if (!definition->name.empty() && definition->name != request.name)
        return refuse("the definition", "has another name: " + definition->name);
    for (const std::string& path : definition->input_paths)
        if (!value_at(input, path))
            return refuse("the input", "has no value for ${input." +
                                           without_controls(path.substr(0, 128)) + "}");
    if (const auto fits = check_input(*definition, input); !fits)
        return refuse("the input", "does not fit the definition: " + fits.error().context);
    request.data = Bytes::copy(json::document_of(input));
    request.fingerprint = stable_hash(request.data.view());
    if (const auto context =
            trace::read_context(request.traceparent.view(), request.tracestate.view()))
        request.trace = context->packed();
    return {};
}

// The fingerprint omits the headers, since a retry may have other ones, such as a new traceparent.
Result<> complete_call(Reading& request) {
    QueuedCall& call = request.queued;
    request.data = members::encode(call);
    if (request.data.size() > kDataBytesMax)
        return refuse("a queued call", "has at most 1048576 bytes in all (flow-data-bytes-max)");
    trace::HeaderReader reader;
    for (size_t i = 0; i + 1 < call.headers.size(); i += 2)
        reader.add(call.headers[i].view(), call.headers[i + 1].view());
    if (const auto context = reader.context()) request.trace = context->packed();
    call.headers.clear();
    request.fingerprint = stable_hash(members::encode(call).view());
    const std::string_view path = call.path.view().substr(0, call.path.view().find('?'));
    request.call = (call.method.str() + " ").append(path).substr(0, kCallShownBytes);
    const json::Object step = json::Object()
                                  .add("name", "call")
                                  .add("call", request.name)
                                  .add("timeout", std::to_string(request.timeout_ms) + "ms")
                                  .add("patience", std::to_string(request.patience_ms) + "ms");
    request.definition = Bytes::copy(json::Object().add("step", step).text());
    return {};
}

RequestVerb verb_of(CommandId command) {
    using enum CommandId;
    // The commands, in the order of the enum Verb.
    constexpr CommandId kVerbs[] = {FlowStart,  FlowSignal, FlowCancel, FlowRetry,  FlowSkip,
                                    FlowDelete, FlowShow,   FlowWait,   FlowResult, FlowList};
    if (command == FlowCall) return RequestVerb::Start;
    return static_cast<RequestVerb>(std::ranges::find(kVerbs, command) - std::begin(kVerbs));
}

}  // namespace

grammar::Table command_table() { return kCommands; }

Result<Request> read_request(CommandId command, std::span<const Bytes> words) {
    Reading request{{verb_of(command)}};
    TRY(grammar::read(grammar::find(kCommands, command), words, &request,
                      {.explain = explain_mistake, .takes_leading_zeros = true}));
    if (command == CommandId::FlowStart) TRY(complete_start(request));
    if (command == CommandId::FlowCall) TRY(complete_call(request));
    return static_cast<Request&&>(request);
}

kv::Command command_of(const Request& request) {
    const Call call = request.verb == RequestVerb::Start ? Call::Begin
                      : request.verb < RequestVerb::Show ? Call::Change
                                                         : Call::Read;
    return kv::typed_call(kv::Facet::Flows, call, request,
                          request.definition.size() + request.data.size() + 128);
}

kv::Command command_of(const Exchange& exchange) {
    return kv::typed_call(kv::Facet::Flows, Call::Exchange, exchange);
}

kv::Command commit_of(std::vector<Claim> claims) {
    return kv::typed_call(kv::Facet::Flows, Call::Commit, Commit{std::move(claims)});
}

std::string hexadecimal(uint64_t number) { return to_hex(big_endian(number)); }

}  // namespace asterias::flow

namespace asterias::kv {

Translation parse_flow(const CommandWords& asked) {
    auto request = flow::read_request(asked.spec.id, asked.words.arguments().subspan(1));
    if (!request) return Refused{request.error().context};
    request->user = {std::string(asked.limits.user), asked.limits.user_serial};
    return Translated{flow::command_of(*request)};
}

}  // namespace asterias::kv
