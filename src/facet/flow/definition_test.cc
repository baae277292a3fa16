#include <gtest/gtest.h>

#include "facet/flow/flow_test_bench.h"

namespace asterias::flow {
namespace {

std::string mistake_in(const std::string& steps) {
    const auto read = read_definition(Bytes::copy("{\"step\":[" + steps + "]}"));
    return read ? "none" : read.error().pointer + " " + read.error().what;
}

// The words of the first task, each in brackets.
std::string sent_for(const std::string& step, const std::string& input) {
    Bench bench;
    if (std::string reply = bench.start("r", step, input); reply != "r") return reply;
    const Tasks given = bench.take();
    const auto commands = commands_of(*read_definition(given.definitions.at(0)), given.tasks.at(0));
    if (!commands) return commands.error().context;
    std::string text;
    for (const Bytes& word : commands->front())
        text += "[" + word.str() + "]";
    return text;
}

#define EXPECT_HAS(text, part)                                   \
    do {                                                         \
        const std::string whole = (text);                        \
        EXPECT_NE(whole.find(part), std::string::npos) << whole; \
    } while (false)

TEST(Definition, AMistakeIsNamedWithItsPlace) {
    const std::string first = R"({"name":"a","call":"pay"},)";
    const std::pair<std::string, const char*> cases[] = {
        {"", "/step step is missing"},
        {R"({"name":"a"})", "/step/0 call or transaction, queue, exchange, sleep or signal is"},
        {R"({"name":"a","cal":"pay","path":"/"})", "/step/0/cal cal is not known here"},
        {R"({"name":"a","call":"pay","sleep":"1s"})", "/step/0/sleep sleep is a second action"},
        {R"({"name":"a","call":"http://pay/x"})", "/step/0/call call takes the name of a service"},
        {R"({"name":"a","call":"pay","path":"x y"})", "/step/0/path path begins with a slash"},
        {R"({"name":"a","call":"pay","path":"/${input"})", "path has ${ without its }"},
        {R"({"name":"a","call":"pay","body":"${order}"})", "body has ${order}, but there are only"},
        {R"({"name":"a","call":"pay","body":"${steps.a.x}"})", "no such step is done before"},
        {R"({"name":"a","call":"pay","body":{"${input.k}":1}})", "has a placeholder in a name"},
        {R"({"name":"a","call":"pay","headers":{"Idempotency-Key":"1"}})", "is set by Asterias"},
        {R"({"name":"a","call":"pay","headers":{"x":"1\r\ny: 2"}})",
         "/step/0/headers/x x takes one"},
        {R"({"name":"a","call":"pay","attempts":0})", "attempts takes a whole number from 1"},
        {R"({"name":"a","sleep":10})", "sleep takes a time with its unit"},
        {R"({"name":"a","sleep":"1s","compensation":{"sleep":"1s"}})",
         "/compensation/sleep sleep is"},
        {R"({"name":"a","transaction":["INCR","n"]})", "takes a list of commands"},
        {R"({"name":"a","transaction":[["GET","n"],["INCR"]]})",
         "/step/0/transaction/1 transaction"},
        {R"({"name":"a","transaction":[["FLUSHALL"]]})", "takes only commands on keys"},
        {R"({"name":"a","transaction":[["${input.verb}","n"]]})", "unknown command"},
        {R"({"name":"a","transaction":[["EVAL","return ${input.x}",0]]})", "has no placeholder"},
        {R"({"name":"a","queue":"q"})", "/step/0 body is missing"},
        {first + R"({"name":"a","sleep":"1s"})", "/step/1/name name is that of an earlier step"},
        {first + R"({"name":"b","after":["b"],"sleep":"1s"})",
         "b, which is no step above this one"},
        {first + R"({"name":"b","after":[],"call":"c","body":"${steps.a}"})",
         "no such step is done"},
        {R"({"name":"a","sleep":"1s"},{"name":"b","call":"c","body":"${steps.a}"})", "only calls"},
        {R"({"name":"a","signal":"s"},{"name":"b","signal":"s"})", "signal is that of the step a"},
        {R"({"name":"a","call":"pay","compensation":{"call":"pay","body":"${steps.a.id}"}})",
         "none"},
    };
    for (const auto& [steps, expected] : cases)
        EXPECT_HAS(mistake_in(steps), expected);
}

TEST(Definition, SixtyFourStepsRunAndOneMoreIsRefused) {
    std::string steps = R"({"name":"s0","sleep":"1ms"})";
    for (size_t i = 1; i < kStepsMax; ++i)
        steps += R"(,{"sleep":"1ms","name":"s)" + std::to_string(i) + "\"}";
    Bench bench;
    bench.start("r", steps);
    bench.pass(kStepsMax);
    EXPECT_EQ(bench.show("r").string("state"), "completed");
    EXPECT_HAS(mistake_in(steps + R"(,{"name":"z","sleep":"1s"})"), "flow-steps-max");
}

TEST(Placeholders, ValuesStayData) {
    const std::string input = R"({"v":"a/b?c=\"d\" ${run.id}\r\n","n":[1.50,{"k":true}]})";
    const std::string call = R"({"name":"a","call":"pay",)";
    EXPECT_HAS(sent_for(call + R"("path":"/o/${input.v}?n=${input.n.0}"})", input),
               "[/o/a%2Fb%3Fc%3D%22d%22%20%24%7Brun.id%7D%0D%0A?n=1.50]");
    EXPECT_HAS(sent_for(call + R"("body":{"n":"${input.n}","t":"<${input.v}> $${x}"}})", input),
               R"([{"n":[1.50,{"k":true}],"t":"<a/b?c=\"d\" ${run.id}\r\n> ${x}"}])"
               "[HEADER][content-type][application/json]");
    EXPECT_HAS(sent_for(call + R"("body":"${input.n}"})", input), "[application/json]");
    EXPECT_HAS(sent_for(call + R"("body":"${input.v}"})", input), "[text/plain");
    EXPECT_EQ(sent_for(R"({"name":"a","transaction":[["SET","k:${run.id}","${input.v}"]]})", input),
              "[SET][k:r][a/b?c=\"d\" ${run.id}\r\n]");
    EXPECT_HAS(sent_for(call + R"("headers":{"x":"${input.v}"}})", input), "would have a line end");
}

TEST(Placeholders, AValueThatCannotStandInItsPlaceIsNamed) {
    const std::string step = R"({"name":"a","call":"pay","path":"/o/${input.a}${input.b}/x"})";
    EXPECT_HAS(sent_for(step, R"({"a":".","b":"."})"), "would lead to another path");
    EXPECT_HAS(sent_for(step, R"({"a":"","b":""})"), "would lead to another path");
    EXPECT_HAS(sent_for(step, R"({"a":"..","b":"c"})"), "[/o/..c/x]");
    EXPECT_HAS(sent_for(step, R"({"a":null,"b":1})"), "${input.a} is null");
    EXPECT_HAS(sent_for(step, R"({"a":1})"), "ERR the input has no value for ${input.b}");
    const std::string five = "${input}${input}${input}${input}${input}";
    EXPECT_HAS(sent_for(R"({"name":"a","queue":"q","body":")" + five + "\"}",
                        "\"" + std::string(1'000'000, 'x') + "\""),
               "flow-filled-bytes-max");
}

}  // namespace
}  // namespace asterias::flow
