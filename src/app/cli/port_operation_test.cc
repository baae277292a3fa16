#include "app/cli/port_operation.h"

#include <gtest/gtest.h>

#include "edge/http/route.h"
#include "facet/all/tables.h"
#include "proto/cli/command.h"

namespace asterias::app::port_operation_test {

using grammar::Kind;
using Arguments = std::vector<const grammar::Argument*>;

// One value in the three notations.
struct Sample {
    cli::Words redis;
    std::string json, flag;
};

Sample sample_of(Kind kind) {
    if (kind == Kind::Switch) return {{}, "true", ""};
    if (kind == Kind::Count) return {{"7"}, "7", "7"};
    if (kind == Kind::Size) return {{"2048"}, "2048", "2KiB"};
    if (kind == Kind::Time) return {{"90000"}, "90000", "90s"};
    if (kind == Kind::Pair) return {{"a", "b=c"}, R"({"a":"b=c"})", "a=b=c"};
    if (kind == Kind::Json || kind == Kind::Object)
        return {{R"({"a":1})"}, R"({"a":1})", R"({"a":1})"};
    return {{"a/b"}, R"("a/b")", "a/b"};
}

cli::Words by_redis(const grammar::Command& command, const Arguments& given) {
    cli::Words words{std::string(command.spec().name)};
    for (const grammar::Argument* argument : given) {
        if (argument->is_option()) words.emplace_back(argument->keyword());
        for (const std::string& word : sample_of(argument->type.kind).redis)
            words.push_back(word);
    }
    return words;
}

cli::Words by_http(const grammar::Command& command, const Arguments& given) {
    const bool is_query = command.method() == "GET" || command.has_body();
    edge_http::Request request;
    request.method = command.method();
    json::Object members;
    for (const grammar::Argument* argument : given) {
        const Kind kind = argument->type.kind;
        const Sample sample = sample_of(kind);
        if (kind == Kind::Body)
            request.body = Bytes::copy(sample.redis[0]);
        else if (kind == Kind::MediaType)
            request.fields.emplace_back("content-type", sample.redis[0]);
        else if (is_query)
            request.query[argument->member()] = kind == Kind::Text ? sample.redis[0] : sample.json;
        else
            members.add(argument->member(), json::Raw{sample.json});
    }
    if (!is_query) request.body = Bytes::copy(members.text());
    const resp::Request made = edge_http::words_of(command, request).value();
    cli::Words words;
    for (const Bytes& word : made)
        words.push_back(word.str());
    return words;
}

cli::Words by_flags(const grammar::Command& command, const Arguments& given) {
    cli::Command op("op", "");
    PortValues values;
    add_arguments(op, command, values);
    cli::Words line;
    for (const grammar::Argument* argument : given) {
        const Sample sample = sample_of(argument->type.kind);
        if (argument->flag().starts_with('-')) line.push_back(argument->flag());
        if (argument->flag().empty())
            values[std::string(argument->name)] = sample.redis;
        else if (!sample.flag.empty())
            line.push_back(sample.flag);
    }
    op.run = [] { return 0; };
    const cli::Parsed parsed = cli::parse(op, line);
    EXPECT_EQ(parsed.outcome, cli::Parsed::Outcome::Run) << parsed.text;
    return words_of(command, values).value();
}

// `option` is null for the fixed arguments alone.
void check_option(const grammar::Command& command, const grammar::Argument* option) {
    Arguments given = command.arguments();
    given.resize(command.fixed.size());
    if (option) given.push_back(option);
    const cli::Words wanted = by_redis(command, given);
    if (!command.http.path.empty() && (!option || option->traits.member != grammar::kHidden))
        EXPECT_EQ(by_http(command, given), wanted);
    if (!command.cli.empty() && (!option || !option->flag().empty()))
        EXPECT_EQ(by_flags(command, given), wanted);
}

TEST(PortOperation, TheRedisWordsTheHttpMemberAndTheFlagOfEachOptionGiveTheSameRequest) {
    for (const grammar::Table table : kv::command_tables())
        for (const grammar::Command& command : table) {
            check_option(command, nullptr);
            for (const grammar::Argument& option : command.options)
                check_option(command, &option);
        }
}

}  // namespace asterias::app::port_operation_test
