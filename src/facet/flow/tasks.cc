#include "facet/flow/tasks.h"

#include <map>
#include <ranges>

#include "base/text.h"
#include "facet/flow/placeholders.h"
#include "facet/flow/requests.h"
#include "proto/http/message.h"
#include "wire/errors/kinds.h"
#include "wire/json/document.h"

namespace asterias::flow {
namespace {

constexpr size_t kResponseHeadersBytesMost = 64 * 1024;

// The values of the placeholders of one task. Each document is parsed when it is first named.
class Values {
public:
    Values(const Definition& definition, const Task& task) : definition_(definition), task_(task) {}

    Result<const json::Value*> find(std::string_view placeholder) {
        std::string_view path = placeholder;
        const std::string_view first = http::cut(path, ".");
        const std::string_view second = first == "input" ? "" : http::cut(path, ".");
        auto known = roots_.find({first, second});
        if (known == roots_.end()) {
            json::Value root = TRY(read(first, second));
            known = roots_.emplace(std::pair(first, second), std::move(root)).first;
        }
        if (const json::Value* value = value_at(known->second, path)) return value;
        return fail(Errc::InvalidArgument,
                    "there is no value for ${" + std::string(placeholder) + "}");
    }

private:
    static json::Value text_value(Bytes text) {
        return {json::Value::Kind::String, std::move(text), {}};
    }

    Result<json::Value> read(std::string_view first, std::string_view second) const {
        if (first == "input") return json::parse(task_.input);
        if (first == "run") return text_value(Bytes::copy(second == "id" ? task_.id : task_.name));
        const std::optional<StepResult>& result =
            task_.results.at(definition_.step_named(second).value());
        const std::string step = "the step " + std::string(second);
        if (!result)
            return fail(Errc::InvalidArgument, step + " has no result, since it has failed");
        if (result->form == StepResult::Form::TooLarge)
            return fail(Errc::InvalidArgument,
                        step +
                            " had a result that was too large to be kept (flow-data-bytes-max, "
                            "flow-results-bytes-max)");
        if (result->form == StepResult::Form::Json) return json::parse(result->body);
        return text_value(result->body);
    }

    const Definition& definition_;
    const Task& task_;
    std::map<std::pair<std::string_view, std::string_view>, json::Value> roots_;
};

void add_unless_given(QueuedCall& call, std::string_view lower, std::string_view value) {
    for (size_t i = 0; i < call.headers.size(); i += 2)
        if (http::is_named(call.headers[i].view(), lower)) return;
    call.headers.insert(call.headers.end(), {Bytes::literal(lower), Bytes::copy(value)});
}

Result<QueuedCall> filled_call(const Pattern& pattern, Filler& filler) {
    const std::string path = TRY(filler.url(pattern.path));
    QueuedCall call{Bytes::copy(pattern.method), Bytes::copy(path)};
    for (const auto& [name, text] : pattern.headers) {
        const std::string value = TRY(filler.text(text));
        if (!http::is_header_value(value))
            return fail(Errc::InvalidArgument,
                        "the header " + name + " would have a line end or a control character");
        call.headers.insert(call.headers.end(), {Bytes::copy(name), Bytes::copy(value)});
    }
    if (!pattern.body) return call;
    const std::string body = TRY(filler.word(*pattern.body));
    call.body = Bytes::copy(body);
    const bool is_text = TRY(filler.is_text(*pattern.body));
    add_unless_given(call, "content-type",
                     is_text ? "text/plain; charset=utf-8" : "application/json");
    return call;
}

Words words_of_call(const Action& action, const QueuedCall& call) {
    Words words{Bytes::literal("service.call"), Bytes::copy(action.target), call.method, call.path};
    if (call.body) words.insert(words.end(), {Bytes::literal("BODY"), *call.body});
    for (size_t i = 0; i + 1 < call.headers.size(); i += 2)
        words.insert(words.end(), {Bytes::literal("HEADER"), call.headers[i], call.headers[i + 1]});
    // ONCE disables the proxy's retries, so the run sees every attempt that may have had an effect.
    words.insert(words.end(),
                 {Bytes::literal("TIMEOUT"), Bytes::copy(std::to_string(action.time_ms)),
                  Bytes::literal("ONCE")});
    return words;
}

FlowOutcome outcome_of_error(std::string_view error) {
    if (errors::is(error, errors::TryAgain)) return FlowOutcome::Away;
    if (errors::is(error, errors::Err, errors::NoPerm, errors::Loop)) return FlowOutcome::Refused;
    const bool is_busy =
        errors::is(error, errors::Limit, errors::Throttled, errors::ClusterDown, errors::Loading);
    return is_busy ? FlowOutcome::Busy : FlowOutcome::Unknown;
}

// The response to a queued call is stored unchanged.
StepResult result_in(const kv::Reply& response, bool is_queued_call) {
    StepResult result{.status = static_cast<uint64_t>(response.items[0].integer),
                      .body = response.items[2].text};
    if (result.body.size() > kDataBytesMax ||
        response.items[1].content_bytes() > kResponseHeadersBytesMost)
        return {StepResult::Form::TooLarge, result.status};
    if (is_queued_call) {
        for (const kv::Reply& text : response.items[1].items)
            result.headers.push_back(text.text);
    } else if (const auto value = read_data(result.body)) {
        result.form = StepResult::Form::Json;
        result.body = Bytes::copy(json::document_of(*value));
    }
    return result;
}

// After a 5xx, the server may have done part of the work. A server that is still busy with an
// earlier attempt answers 409.
FlowOutcome outcome_of_status(int64_t status, bool may_be_repeated) {
    if (status >= 200 && status < 300) return FlowOutcome::Done;
    if (status == 408 || status == 425 || status == 429) return FlowOutcome::Failed;
    return status >= 500 || (status == 409 && may_be_repeated) ? FlowOutcome::Unknown
                                                               : FlowOutcome::Refused;
}

}  // namespace

const Action& action_of(const Definition& definition, const Task& task) {
    const StepOutline& step = definition.outline.steps.at(task.claim.step);
    return task.claim.compensates ? step.compensation.value() : step.action;
}

std::string idempotency_key_of(const Definition& definition, const Task& task) {
    return hexadecimal(task.claim.run) + hexadecimal(task.nonce) + "." +
           definition.outline.steps.at(task.claim.step).name +
           (task.claim.compensates ? ".compensation" : "");
}

Result<std::vector<Words>> commands_of(const Definition& definition, const Task& task) {
    const Action& action = action_of(definition, task);
    const Pattern& pattern =
        (task.claim.compensates ? definition.compensations : definition.actions)[task.claim.step];
    Values values(definition, task);
    Filler filler([&values](std::string_view placeholder) { return values.find(placeholder); });
    std::vector<Words> commands;
    if (action.kind == Kind::Call) {
        QueuedCall call;
        if (task.is_queued_call)
            call = members::decode<QueuedCall>(task.input).value_or(QueuedCall());
        else
            call = TRY(filled_call(pattern, filler));
        add_unless_given(call, "idempotency-key", idempotency_key_of(definition, task));
        commands.push_back(words_of_call(action, call));
    }
    for (const std::vector<json::Value>& command : pattern.commands) {
        Words& words = commands.emplace_back();
        for (const json::Value& word : command) {
            const std::string filled = TRY(filler.word(word));
            words.push_back(Bytes::copy(filled));
        }
    }
    return commands;
}

// Each input value is replaced by a short stand-in that fails the same checks, so that a long value
// with many uses is cheap to check.
Result<> check_input(const Definition& definition, const json::Value& input) {
    const json::Value harmless{json::Value::Kind::String, Bytes::literal("x"), {}};
    std::map<const json::Value*, json::Value> shortened;
    const auto lookup = [&](std::string_view path) -> Result<const json::Value*> {
        if (http::cut(path, ".") != "input") return &harmless;
        const json::Value* value = value_at(input, path);
        if (value && value->kind == json::Value::Kind::Null) return value;
        if (!value || value->kind != json::Value::Kind::String) return &harmless;
        const auto [known, is_new] = shortened.try_emplace(value, *value);
        if (is_new && value->text.size() > 2)
            known->second.text =
                http::is_header_value(value->text.view()) ? harmless.text : Bytes::literal("\n");
        return &known->second;
    };
    for (const auto* patterns : {&definition.actions, &definition.compensations})
        for (const Pattern& pattern : *patterns) {
            Filler filler(lookup);
            TRY(filled_call(pattern, filler));
            for (const json::Value& word : pattern.commands | std::views::join)
                TRY(filler.word(word));
        }
    return {};
}

Report report_of(const Claim& claim, FlowOutcome outcome, std::string_view error) {
    std::string text = without_controls(error.substr(0, kErrorBytesMost));
    text.resize(std::min(text.size(), kErrorBytesMost));
    return {claim, outcome, std::move(text)};
}

Report report_of_call(const Task& task, const kv::Reply& reply) {
    const Claim& claim = task.claim;
    if (reply.items.size() != 3)
        return report_of(claim, outcome_of_error(reply.text.view()), reply.text.view());
    const int64_t status = reply.items[0].integer;
    Report report{claim, outcome_of_status(status, task.may_have_run || claim.compensates)};
    if (report.outcome != FlowOutcome::Done) {
        const std::string_view body = reply.items[2].text.view().substr(0, kErrorBytesMost);
        const std::string_view said = body.substr(0, body.find_last_not_of(" \r\n") + 1);
        report = report_of(claim, report.outcome,
                           ("the service has answered " + std::to_string(status))
                               .append(said.empty() ? "" : ": ")
                               .append(said));
    }
    if (task.is_queued_call || (report.outcome == FlowOutcome::Done && !claim.compensates))
        report.result = result_in(reply, task.is_queued_call);
    return report;
}

// If the store accepts this report, the transaction has not committed, and never will.
Report report_of_transaction(const Claim& claim, std::string_view error) {
    const bool passes =
        errors::is(error, errors::TryAgain, errors::ClusterDown, errors::Loading, errors::Unknown,
                   errors::Throttled, errors::OutOfMemory, errors::Full);
    return report_of(claim, passes ? FlowOutcome::Busy : FlowOutcome::Refused, error);
}

}  // namespace asterias::flow
