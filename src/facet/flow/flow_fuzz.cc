// A definition, an input and a result, each on a line, and then a byte for each thing that happens.
#include "base/check.h"
#include "facet/flow/flow_test_bench.h"
#include "proto/http/message.h"

namespace {

using namespace asterias;

void check_call(const flow::Words& words) {
    CHECK(http::is_origin_target(words[3].view()), "a value does not break the request line");
    for (size_t i = 4; i + 1 < words.size(); i += words[i].view() == "HEADER" ? 3 : 2)
        if (words[i].view() == "HEADER")
            CHECK(http::is_header_value(words[i + 2].view()), "a value does not break a header");
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    using enum resp::CommandId;
    std::string_view rest(reinterpret_cast<const char*>(data), size);
    const std::string text(http::cut(rest, "\n")), input(http::cut(rest, "\n"));
    const kv::Reply body = kv::Reply::bulk(Bytes::copy(http::cut(rest, "\n")));
    flow::Bench bench;
    bench.run(FlowCall, {"f", "POST", text, "HEADER", input, body.text.str()});
    if (bench.say(FlowStart, {"f", text, "INPUT", input, "ID", "r"}) != "r") return 0;
    const auto definition = flow::read_definition(Bytes::copy(text)).value();
    for (const char event : rest.substr(0, 200)) {
        if (event >= '0' && event <= '8') bench.pass(int64_t{1} << 2 * (event - '0'));
        if (event == 's') bench.run(FlowSignal, {"f", "r", "go", "DATA", body.text.str()});
        if (event == 'c' || event == 'r' || event == 'k')
            bench.run(event == 'c' ? FlowCancel : event == 'r' ? FlowRetry : FlowSkip, {"f", "r"});
        if (event < 'A' || event > 'H') continue;
        for (const flow::Task& task : bench.take().tasks) {
            const auto commands = flow::commands_of(definition, task);
            if (commands && flow::action_of(definition, task).kind == flow::Kind::Call)
                check_call(commands->front());
            kv::Reply response = kv::Reply::list();
            response.items = {kv::Reply::number(200 + (event - 'A') * 57), kv::Reply::list(), body};
            if (event != 'H') bench.exchange({.reports = {flow::report_of_call(task, response)}});
        }
        const kv::Reply shown = bench.run(FlowShow, {"f", "r"});
        CHECK(shown.kind == kv::Reply::Kind::Error || json::parse(shown.text), "a run is JSON");
    }
    return 0;
}
