#include "facet/flow/definition.h"

#include <algorithm>

#include "base/ascii.h"
#include "base/text.h"
#include "facet/flow/placeholders.h"
#include "facet/flow/requests.h"
#include "facet/names/path.h"
#include "proto/http/message.h"
#include "wire/text.h"

namespace asterias::flow {
namespace {

using json::Form;
using ValueKind = json::Value::Kind;

constexpr size_t kLabelBytesMost = 64, kPathBytesMost = 8192;

std::string shown_briefly(std::string_view text) {
    return without_controls(text.substr(0, kLabelBytesMost));
}

json::Value string_of(std::string_view text) { return {ValueKind::String, Bytes::copy(text), {}}; }

bool has_placeholder(const json::Value& word) {
    const auto pieces = pieces_of(word.text.view());
    return pieces && std::ranges::any_of(*pieces, &Piece::is_placeholder);
}

size_t depth_of(const json::Value& value) {
    size_t below = 0;
    for (const json::Value& item : value.items)
        below = std::max(below, depth_of(item));
    return below + (value.kind >= ValueKind::Array);
}

int64_t read_ms(Form& form, std::string_view name, Duration usual, Duration least,
                Duration most = kTimeMost) {
    form.duration(name, usual, least, most);
    return usual / milliseconds(1);
}

void read_label(Form& form, std::string_view name, std::string& to) {
    form.require(name);
    form.text(name, to, kLabelBytesMost);
    if (!wire::is_word_with(to, "-_")) form.refuse(name, "takes only letters, digits, - and _");
}

// Returns the error in a command of a transaction, or an empty string if the command is valid.
std::string trouble_with(const std::vector<json::Value>& words) {
    resp::Request request;
    for (const json::Value& word : words)
        request.push_back(word.text);
    const auto resolved = resp::resolve_command(request);
    if (const auto* refused = std::get_if<resp::CommandRefused>(&resolved))
        return "has a command that cannot run: " + without_controls(refused->text.substr(4, 200));
    const resp::CommandSpec& spec = *std::get<const resp::CommandSpec*>(resolved);
    if (spec.by != resp::CommandClass::Keyed || spec.group == resp::CommandGroup::Lock ||
        spec.group == resp::CommandGroup::Service)
        return "takes only commands on keys, queues and flows, and not " + std::string(spec.name);
    if (spec.group == resp::CommandGroup::Scripting &&
        (!spec.runs_script() || has_placeholder(words[1])))
        return "can only run a script that has no placeholder; pass values to it as arguments";
    if (spec.id == resp::CommandId::FlowStart && has_placeholder(words[2]))
        return "starts a definition with a placeholder of this flow; write $${ for its own ones";
    return "";
}

// Reads the action or the compensation of the step that was last added to the definition.
class ActionReader {
public:
    ActionReader(Definition& definition, Form& form, std::optional<json::Mistake>& first,
                 bool compensates)
        : definition_(definition), form_(form), first_(first), compensates_(compensates) {}

    std::pair<Action, Pattern> read() {
        const std::string_view kind = choose_kind();
        if (kind == "call")
            read_call();
        else if (kind == "transaction")
            read_transaction();
        else if (kind == "queue" || kind == "exchange")
            read_message(kind);
        else if (kind == "sleep")
            action_ = {.kind = Kind::Sleep, .time_ms = read_ms(form_, kind, {}, {})};
        else if (kind == "signal")
            read_signal();
        if (action_.kind < Kind::Sleep) read_attempts();
        return {std::move(action_), std::move(pattern_)};
    }

private:
    std::string_view choose_kind() {
        constexpr std::string_view kAll[] = {"call",     "transaction", "queue",
                                             "exchange", "sleep",       "signal"};
        std::string_view chosen;
        for (const std::string_view kind : std::span(kAll).first(compensates_ ? 4 : 6))
            if (form_.has(kind) && !std::exchange(chosen, kind).empty())
                form_.refuse(kind, "is a second action; make another step for it");
        if (!chosen.empty()) return chosen;
        form_.refuse("call", compensates_
                                 ? "or transaction, queue or exchange is missing"
                                 : "or transaction, queue, exchange, sleep or signal is missing");
        return "call";  // parse on as a call, so that a mistyped member name is reported
    }

    void read_attempts() {
        using std::chrono::minutes;
        action_.attempts = compensates_ ? 10 : 5;
        form_.number("attempts", action_.attempts, 1, kAttemptsMax);
        action_.backoff_ms = read_ms(form_, "backoff", milliseconds(500), milliseconds(1));
        const Duration backoff = milliseconds(action_.backoff_ms);
        action_.backoff_max_ms =
            read_ms(form_, "backoff-max", std::max<Duration>(backoff, seconds(30)), backoff);
        action_.patience_ms = read_ms(form_, "patience", minutes(compensates_ ? 10 : 1), {});
    }

    void read_signal() {
        action_.kind = Kind::Signal;
        read_label(form_, "signal", action_.target);
        action_.time_ms = read_ms(form_, "timeout", {}, milliseconds(1));
        for (const StepOutline& other : definition_.outline.steps)
            if (other.action.kind == Kind::Signal && other.action.target == action_.target)
                form_.refuse("signal", "is that of the step " + other.name + "; choose another");
    }

    void read_call() {
        form_.text("call", action_.target, names::kNameBytesMax);
        if (!names::is_name(action_.target))
            form_.refuse("call",
                         "takes the name of a service, such as shop/payment, in lower case and "
                         "without placeholders; the rest of the URL belongs into path");
        form_.text("method", pattern_.method, kLabelBytesMost);
        if (!http::is_token(pattern_.method)) form_.refuse("method", "takes a word such as POST");
        pattern_.method = upper_case(pattern_.method);
        form_.text("path", pattern_.path, kPathBytesMost);
        check_text(form_, "path", pattern_.path);
        std::string plain;
        for (const Piece& piece : pieces_of(pattern_.path).value_or(std::vector<Piece>()))
            plain += piece.is_placeholder ? "x" : piece.text;
        if (!http::is_origin_target(plain))
            form_.refuse("path", "begins with a slash, and has blanks only in the form %20");
        if (const json::Value* body = form_.member("body"))
            check_value("body", pattern_.body.emplace(*body));
        if (auto headers = form_.table("headers")) read_headers(*headers);
        action_.time_ms = read_ms(form_, "timeout", seconds(10), milliseconds(1), kCallTimeMost);
    }

    void read_headers(Form& headers) {
        const std::vector<json::Value>& items = headers.object().items;
        if (items.size() > 2 * kHeadersMax)
            return form_.refuse("headers", "takes at most 64 headers (flow-headers-max)");
        for (size_t i = 0; i < items.size(); i += 2) {
            const std::string_view name = items[i].text.view(), value = items[i + 1].text.view();
            if (!http::is_token(name))
                headers.refuse(name, "is no name of a header");
            else if (http::is_named(name, "idempotency-key") ||
                     http::is_framing(http::known_field(name)))
                headers.refuse(name, "is set by Asterias");
            else if (items[i + 1].kind >= ValueKind::Array || !http::is_header_value(value))
                headers.refuse(name, "takes one line of text");
            check_text(headers, name, value);
            pattern_.headers.emplace_back(name, value);
        }
    }

    void read_transaction() {
        action_.kind = Kind::Transaction;
        const json::Value& all = *form_.member("transaction");
        const auto is_command = [](const json::Value& one) {
            return one.kind == ValueKind::Array && !one.items.empty();
        };
        if (!is_command(all) || !std::ranges::all_of(all.items, is_command))
            return form_.refuse("transaction",
                                R"(takes a list of commands, such as [["INCR", "orders"]])");
        for (size_t i = 0; i < all.items.size() && !first_; ++i) {
            check_value("transaction", all.items[i]);
            if (const std::string trouble = trouble_with(all.items[i].items); !trouble.empty())
                form_.refuse("transaction", trouble);
            if (first_) first_->pointer += "/" + std::to_string(i);
            pattern_.commands.push_back(all.items[i].items);
        }
    }

    void read_message(std::string_view kind) {
        action_.kind = Kind::Message;
        std::vector<json::Value>& words = pattern_.commands.emplace_back();
        const auto add_text = [&](std::string_view name) {
            std::string text;
            form_.text(name, text, kPathBytesMost);
            check_text(form_, name, text);
            words.push_back(string_of(text));
        };
        words.push_back(string_of(kind == "queue" ? "queue.put" : "exchange.publish"));
        add_text(kind);
        if (kind == "exchange") add_text("routing-key");
        form_.require("body");
        const json::Value* body = form_.member("body");
        if (!body) return;
        check_value("body", words.emplace_back(*body));
        if (body->kind != ValueKind::String)
            words.insert(words.end(), {string_of("CONTENTTYPE"), string_of("application/json")});
    }

    void check_value(std::string_view member, const json::Value& value) {
        if (value.kind == ValueKind::String) check_text(form_, member, value.text.view());
        for (size_t i = 0; i < value.items.size(); ++i) {
            if (value.kind != ValueKind::Object || i % 2 == 1)
                check_value(member, value.items[i]);
            else if (has_placeholder(value.items[i]))
                form_.refuse(member, "has a placeholder in a name, and only values can have one");
        }
    }

    void check_text(Form& form, std::string_view member, std::string_view text) {
        const auto pieces = pieces_of(text);
        if (!pieces) return form.refuse(member, "has ${ without its }; write $${ for these signs");
        for (const Piece& piece : *pieces)
            if (piece.is_placeholder)
                if (const std::string_view why = note_use(piece.text); !why.empty())
                    form.refuse(member,
                                ("has ${" + shown_briefly(piece.text) + "}, but ").append(why));
    }

    // Records the use of a placeholder. Returns an error text, or an empty one if it is valid.
    std::string_view note_use(std::string_view path) {
        if (path == "run.id" || path == "run.name") return "";
        const std::string_view root = http::cut(path, ".");
        if (root == "input") {
            action_.uses_input = true;
            definition_.input_paths.emplace(path);
            return "";
        }
        if (root != "steps") return "there are only ${input...}, ${steps.NAME...} and ${run.id}";
        const std::vector<StepOutline>& steps = definition_.outline.steps;
        const StepSet done = steps.back().before | (compensates_ ? only(steps.size() - 1) : 0);
        const auto step = definition_.step_named(http::cut(path, "."));
        if (!step || !(done & only(*step))) return "no such step is done before this one";
        if (steps[*step].action.kind != Kind::Call && steps[*step].action.kind != Kind::Signal)
            return "only calls and signals have results";
        action_.results |= only(*step);
        return "";
    }

    Definition& definition_;
    Form& form_;
    std::optional<json::Mistake>& first_;
    const bool compensates_;
    Action action_;
    Pattern pattern_;
};

StepSet read_before(const Definition& definition, Form& form) {
    if (!form.has("after")) return only(definition.outline.steps.size()) - 1;
    StepSet before = 0;
    for (const std::string& name : form.texts("after", kStepsMax)) {
        if (const auto step = definition.step_named(name))
            before |= only(*step) | definition.outline.steps[*step].before;
        else
            form.refuse("after",
                        "has " + shown_briefly(name) + ", which is no step above this one");
    }
    return before;
}

void read_step(Definition& definition, Form& form, std::optional<json::Mistake>& first) {
    std::string name;
    read_label(form, "name", name);
    if (definition.step_named(name)) form.refuse("name", "is that of an earlier step");
    const StepSet before = read_before(definition, form);
    StepOutline& step = definition.outline.steps.emplace_back(std::move(name), before);
    std::tie(step.action, definition.actions.emplace_back()) =
        ActionReader(definition, form, first, false).read();
    Pattern& pattern = definition.compensations.emplace_back();
    if (auto other = form.table("compensation")) {
        std::tie(step.compensation, pattern) = ActionReader(definition, *other, first, true).read();
        other->finish();
    }
    form.finish();
}

}  // namespace

std::optional<size_t> Definition::step_named(std::string_view step) const {
    const auto found = std::ranges::find(outline.steps, step, &StepOutline::name);
    if (found == outline.steps.end()) return std::nullopt;
    return found - outline.steps.begin();
}

std::expected<Definition, json::Mistake> read_definition(const Bytes& text) {
    if (text.size() > kDefinitionBytesMax)
        return std::unexpected(json::Mistake{
            "", "a definition has at most 65536 bytes as JSON (flow-definition-bytes-max)"});
    const auto document = json::parse(text);
    if (!document)
        return std::unexpected(json::Mistake{
            "", "it is not JSON (asterias flow converts TOML): " + document.error().context});
    std::optional<json::Mistake> first;
    Form form(*document, first);
    Definition definition;
    form.text("name", definition.name, kNameBytesMax);
    if (form.has("name") && !is_name(definition.name)) form.refuse("name", kNameRule);
    definition.outline.keep_ms = read_ms(form, "keep", std::chrono::days(1), seconds(1));
    if (const json::Value* steps = form.member("step"); steps && steps->items.size() > kStepsMax)
        form.refuse("step", "is given more than 64 times (flow-steps-max)");
    for (Form& step : form.tables("step", kStepsMax))
        if (!first) read_step(definition, step, first);
    if (definition.actions.empty()) form.refuse("step", "is missing; a flow has at least one");
    form.finish();
    if (first) return std::unexpected(std::move(*first));
    return definition;
}

std::string error_text(const json::Mistake& mistake) {
    const std::string place =
        mistake.pointer.empty() ? "" : " at " + shown_briefly(mistake.pointer);
    return "ERR the definition has a mistake" + place + ": " + mistake.what;
}

bool is_name(std::string_view text) {
    return !text.empty() && text.size() <= kNameBytesMax && !text.contains(' ') &&
           without_controls(text) == text;
}

// The depth limit leaves room for the levels of the run's document that enclose the value.
Result<json::Value> read_data(const Bytes& text) {
    if (text.size() > kDataBytesMax)
        return fail(Errc::InvalidArgument, "has more than 1048576 bytes (flow-data-bytes-max)");
    auto value = json::parse(text.view().starts_with("\xEF\xBB\xBF") ? text.suffix(3) : text);
    if (!value) return fail(Errc::InvalidArgument, "is not JSON: " + value.error().context);
    if (depth_of(*value) <= kDataDepthMax) return value;
    return fail(Errc::InvalidArgument, "has more than 24 levels (flow-data-depth-max)");
}

}  // namespace asterias::flow
