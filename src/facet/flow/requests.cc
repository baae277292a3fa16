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
#include "wire/json/document.h"
#include "wire/json/writer.h"

namespace asterias::flow {
namespace {

using resp::CommandId;
using RequestVerb = Request::Verb;

constexpr uint64_t kTimeMsMost = kTimeMost / milliseconds(1);
constexpr size_t kCallShownBytes = 128;

std::unexpected<Error> refuse(std::string_view what, std::string_view why) {
    return fail(Errc::InvalidArgument, std::string("ERR ").append(what).append(" ").append(why));
}

class WordReader {
public:
    explicit WordReader(std::span<const Bytes> words) : left_(words) {}

    bool at_end() const { return left_.empty(); }
    // Consumes the next word if it is this option. `lower` is a literal.
    bool takes(std::string_view lower) {
        if (at_end() || !kv::is_word(left_[0], lower)) return false;
        if (lower != "header" && !seen_.insert(lower).second) return false;
        left_ = left_.subspan(1);
        return true;
    }
    Result<Bytes> next() {
        if (at_end()) return refuse("the last option", "needs a value");
        return std::exchange(left_, left_.subspan(1)).front();
    }
    Result<std::string> name(std::string_view what) {
        const Bytes word = TRY(next());
        if (!is_name(word.view())) return refuse(what, kNameRule);
        return word.str();
    }
    Result<uint64_t> number(std::string_view what, uint64_t least, uint64_t most) {
        const auto read = http::number_of(TRY(next()).view());
        if (read && *read >= least && *read <= most) return *read;
        return refuse(what, "takes a whole number from " + std::to_string(least) + " to " +
                                std::to_string(most));
    }
    Result<json::Value> data(std::string_view what) {
        auto value = read_data(TRY(next()));
        if (!value) return refuse(what, value.error().context);
        return value;
    }
    std::unexpected<Error> unknown(std::string_view options) const {
        return refuse(
            "'" + without_controls(left_[0].view().substr(0, 64)) + "'",
            std::string("is no option here, or is given twice; there are: ").append(options));
    }

private:
    std::span<const Bytes> left_;
    std::set<std::string_view> seen_;
};

// A value that the input lacks is better named now than after the first steps have run.
Result<> read_start(WordReader& words, Request& request) {
    request.definition = TRY(words.next());
    json::Value input{json::Value::Kind::Object, {}, {}};
    while (!words.at_end()) {
        if (words.takes("input"))
            input = TRY(words.data("the input"));
        else if (words.takes("id"))
            request.id = TRY(words.name("the ID"));
        else
            return words.unknown("INPUT, ID");
    }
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
    return {};
}

Result<> read_header(WordReader& words, QueuedCall& call) {
    const Bytes name = TRY(words.next());
    const Bytes value = TRY(words.next());
    if (!http::is_token(name.view()) || !http::is_header_value(value.view()))
        return refuse("a header", "takes a name without blanks, and one line of text");
    if (http::is_framing(http::known_field(name.view())))
        return refuse("the header " + name.str(), "is set by Asterias");
    if (call.headers.size() == 2 * kHeadersMax)
        return refuse("a queued call", "has at most 64 headers (flow-headers-max)");
    call.headers.insert(call.headers.end(), {name, value});
    return {};
}

// A repeated call may have other headers, such as a new traceparent.
Result<> read_queued_call(WordReader& words, Request& request) {
    if (!names::is_name(request.name))
        return refuse("a queued call", "takes the name of a service, such as shop/payment");
    QueuedCall call;
    call.method = Bytes::copy(upper_case(TRY(words.next()).view()));
    call.path = TRY(words.next());
    if (!http::is_token(call.method.view())) return refuse("the method", "is a word such as POST");
    if (!http::is_origin_target(call.path.view()))
        return refuse("the path", "begins with a slash, and has blanks only in the form %20");
    uint64_t timeout_ms = 10'000, patience_ms = 86'400'000;
    while (!words.at_end()) {
        if (words.takes("body"))
            call.body = TRY(words.next());
        else if (words.takes("header"))
            TRY(read_header(words, call));
        else if (words.takes("id"))
            request.id = TRY(words.name("the ID"));
        else if (words.takes("timeout"))
            timeout_ms = TRY(words.number("TIMEOUT", 1, kCallTimeMost / milliseconds(1)));
        else if (words.takes("patience"))
            patience_ms = TRY(words.number("PATIENCE", 0, kTimeMsMost));
        else
            return words.unknown("BODY, HEADER, ID, TIMEOUT, PATIENCE");
    }
    request.data = members::encode(call);
    if (request.data.size() > kDataBytesMax)
        return refuse("a queued call", "has at most 1048576 bytes in all (flow-data-bytes-max)");
    call.headers.clear();
    request.fingerprint = stable_hash(members::encode(call).view());
    const std::string_view path = call.path.view().substr(0, call.path.view().find('?'));
    request.call = (call.method.str() + " ").append(path).substr(0, kCallShownBytes);
    const json::Object step = json::Object()
                                  .add("name", "call")
                                  .add("call", request.name)
                                  .add("timeout", std::to_string(timeout_ms) + "ms")
                                  .add("patience", std::to_string(patience_ms) + "ms");
    request.definition = Bytes::copy(json::Object().add("step", step).text());
    return {};
}

Result<> read_list(WordReader& words, Request& request) {
    while (!words.at_end()) {
        if (words.takes("name")) {
            request.name = TRY(words.name("the name"));
        } else if (words.takes("state")) {
            const Bytes word = TRY(words.next());
            for (size_t i = 0; i < std::size(kStateNames); ++i)
                if (kv::is_word(word, kStateNames[i])) request.state = static_cast<State>(i);
            if (!request.state)
                return refuse("the state",
                              "is one of running, compensating, stuck, completed and compensated");
        } else if (words.takes("after")) {
            request.after = http::number_of(TRY(words.next()).view(), 16).value_or(0);
            if (request.after == 0) return refuse("AFTER", "takes 'next' of the page before");
        } else if (words.takes("count")) {
            request.count = TRY(words.number("COUNT (flow-count-max)", 1, kListCountMax));
        } else {
            return words.unknown("NAME, STATE, AFTER, COUNT");
        }
    }
    return {};
}

Result<> read_about_run(WordReader& words, Request& request) {
    request.id = TRY(words.name("the ID"));
    std::string_view option;
    if (request.verb == RequestVerb::Signal) {
        option = "DATA";
        request.subject = TRY(words.name("the signal"));
        request.data = Bytes::literal("null");
        if (words.takes("data"))
            request.data = Bytes::copy(json::document_of(TRY(words.data("the data"))));
    } else if (request.verb == RequestVerb::Retry || request.verb == RequestVerb::Skip) {
        option = "STEP";
        if (words.takes("step")) request.subject = TRY(words.name("the step"));
    } else if (request.verb == RequestVerb::Wait || request.verb == RequestVerb::Result) {
        option = "WAIT";
        if (request.verb == RequestVerb::Wait || words.takes("wait"))
            request.wait_ms = TRY(words.number("the time to wait", 0, kTimeMsMost));
    }
    if (!words.at_end()) return words.unknown(option);
    return {};
}

RequestVerb verb_of(CommandId command) {
    using enum CommandId;
    // In the order of the verbs.
    constexpr CommandId kCommands[] = {FlowStart,  FlowSignal, FlowCancel, FlowRetry,  FlowSkip,
                                       FlowDelete, FlowShow,   FlowWait,   FlowResult, FlowList};
    if (command == FlowCall) return RequestVerb::Start;
    return static_cast<RequestVerb>(std::ranges::find(kCommands, command) - std::begin(kCommands));
}

}  // namespace

Result<Request> read_request(CommandId command, std::span<const Bytes> all) {
    WordReader words(all);
    Request request{verb_of(command)};
    if (command != CommandId::FlowList) request.name = TRY(words.name("the name"));
    TRY(command == CommandId::FlowList    ? read_list(words, request)
        : command == CommandId::FlowStart ? read_start(words, request)
        : command == CommandId::FlowCall  ? read_queued_call(words, request)
                                          : read_about_run(words, request));
    return request;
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
