#include "facet/topic_commands/requests.h"

#include <algorithm>

#include "base/check.h"
#include "base/text.h"
#include "core/store/arguments.h"
#include "facet/consumer/calls.h"
#include "facet/parse/options.h"
#include "facet/parse/request.h"

namespace asterias::topic_commands {
namespace {

using kv::number_in, kv::refuse, resp::CommandId;

constexpr int64_t kWaitMsMax = int64_t{365} * 24 * 3600 * 1000;
constexpr size_t kKeyspaceNameBytesMax = 255;

// clang-format off
enum class Word : uint8_t {
    None, Name, Value, Offsets, If, From, Group, Prefix, After, Keyspace, Key, Partition,
    Partitions, Count, Wait, Time, Header, Set, Unset, Tombstone, Uncommitted,
};
constexpr kv::Keyword<Word> kKeywords[] = {
    {Word::If, "IF"}, {Word::From, "FROM"}, {Word::Group, "GROUP"}, {Word::Prefix, "PREFIX"},
    {Word::After, "AFTER"}, {Word::Keyspace, "KEYSPACE"}, {Word::Key, "KEY"},
    {Word::Partition, "PARTITION"}, {Word::Partitions, "PARTITIONS"}, {Word::Count, "COUNT"},
    {Word::Wait, "WAIT"}, {Word::Time, "TIME"}, {Word::Header, "HEADER", 2, true},
    {Word::Set, "SET", 2, true}, {Word::Unset, "UNSET", 1, true},
    {Word::Tombstone, "TOMBSTONE", 0}, {Word::Uncommitted, "UNCOMMITTED", 0}};

struct Shape {
    Word fixed[3];
    Word options[6]{};
};

Shape shape_of(CommandId command) {
    using enum Word;
    switch (command) {
        case CommandId::TopicAppend:
            return {{Name, Value}, {Key, Partition, Time, Header, Tombstone}};
        case CommandId::TopicCommit: return {{Name, Group, Offsets}, {If}};
        case CommandId::TopicRead:
            return {{Name}, {From, Group, Partition, Count, Wait, Uncommitted}};
        case CommandId::TopicCreate: return {{Name}, {Partitions, Keyspace, Set}};
        case CommandId::TopicAlter: return {{Name}, {Partitions, Set, Unset}};
        case CommandId::TopicTrim: return {{Name, From}, {Partition}};
        case CommandId::TopicList: return {{}, {Prefix, After, Count}};
        case CommandId::TopicGroups: return {{Name}, {Group, After, Count}};
        case CommandId::TopicReset: return {{Name, Group, From}, {Partition}};
        case CommandId::TopicForget: return {{Name, Group}};
        default: return {{Name}};
    }
}
// clang-format on

Result<> as_reply(const Result<>& checked) {
    return checked ? checked : refuse(checked.error().context);
}

Result<std::string> name_in(const Bytes& text, size_t bytes_max, std::string_view error) {
    if (text.empty() || text.size() > bytes_max) return refuse(error);
    return text.str();
}

Result<> read_number(Word word, const Bytes& text, Request& request) {
    using enum Word;
    if (word == Partition)
        request.partition = static_cast<int32_t>(TRY(number_in(
            text, 0, topic::kTopicPartitionsMax - 1, "a partition is a number from 0 to 4095")));
    if (word == Partitions)
        request.partitions = static_cast<int32_t>(
            TRY(number_in(text, 1, topic::kTopicPartitionsMax,
                          "a topic has 1 to 4096 partitions (topic-partitions-max)")));
    if (word == Count)
        request.count = static_cast<size_t>(
            TRY(number_in(text, 1, kCountMax, "COUNT is 1 to 1000 (topic-count-max)")));
    if (word == Wait)
        request.wait_ms = TRY(
            number_in(text, 0, kWaitMsMax, "WAIT takes milliseconds up to a year, or 0 for ever"));
    if (word == Time)
        request.record.timestamp =
            TRY(number_in(text, 0, INT64_MAX, "TIME takes milliseconds since 1970"));
    return {};
}

Result<> read_word(Word word, std::span<const Bytes> given, Request& request) {
    using enum Word;
    records::Record& record = request.record;
    if (word == Uncommitted) request.reads_committed = false;
    if (word == Tombstone && !std::exchange(record.value, std::nullopt).value_or(Bytes()).empty())
        return refuse("a TOMBSTONE has no value; give an empty one");
    if (given.empty()) return {};
    const Bytes& text = given[0];
    if (word == Name) {
        TRY(as_reply(topic::check_name(text.view())));
        request.name = text.str();
    }
    if (word == Group)
        request.group =
            TRY(name_in(text, consumer::kNameBytesMax,
                        "the name of a group has 1 to 255 bytes (consumer-name-bytes-max)"));
    if (word == Keyspace)
        request.keyspace =
            TRY(name_in(text, kKeyspaceNameBytesMax, "KEYSPACE takes the name of a keyspace"));
    if (word == Value) record.value = text;
    if (word == Key) record.key = text;
    if (word == Header) record.headers.push_back({text, given[1]});
    if (record.headers.size() > records::kHeadersMax)
        return refuse("a record has at most 4096 headers (topic-headers-max)");
    if (word == Offsets) request.offsets = TRY(read_cursor(text.view()));
    if (word == If) request.expected = TRY(read_cursor(text.view(), kNoOffset));
    if (word == From) request.place = TRY(read_place(text.view()));
    if (word == Prefix) request.prefix = text.str();
    if (word == After) request.after = text.str();
    if (word == Set) return as_reply(topic::set(request.settings, text.view(), given[1].view()));
    if (word == Unset) {
        request.unset.push_back(text.str());
        return as_reply(topic::unset(request.settings, text.view()));
    }
    return read_number(word, text, request);
}

}  // namespace

Result<Request> read_request(CommandId command, std::span<const Bytes> words) {
    if (command == CommandId::TopicAlter && words.size() == 1)
        return refuse("give at least one of PARTITIONS, SET and UNSET");
    const Shape shape = shape_of(command);
    Request request{command};
    const kv::Grammar<Word> grammar{kKeywords, shape.fixed, shape.options};
    TRY(grammar.read(words,
                     [&](Word word, auto given) { return read_word(word, given, request); }));
    for (const auto& [partition, offset] : request.expected)
        if (!request.offsets.contains(partition))
            return refuse("IF names the partition " + std::to_string(partition) +
                          ", which the cursor to commit does not have");
    return request;
}

bool has_words(const kv::Command& command) {
    return command.facet == kv::Facet::Topics && command.number == std::to_underlying(Call::Words);
}

Request request_in(const kv::Command& command) {
    auto request = read_request(static_cast<CommandId>(command.number2), command.values);
    CHECK(request.has_value(), "the translation has read these words");
    return std::move(*request);
}

}  // namespace asterias::topic_commands

namespace asterias::kv {

Translation parse_topic(const CommandWords& asked) {
    const auto words = asked.words.arguments().subspan(1);
    if (const auto read = topic_commands::read_request(asked.spec.id, words); !read)
        return Refused{read.error().context};
    Command command = facet_call(Facet::Topics, std::to_underlying(topic_commands::Call::Words),
                                 {words.begin(), words.end()});
    command.number2 = std::to_underlying(asked.spec.id);
    return Translated{std::move(command)};
}

Reply topic_words(Run&) { return Reply::error("ERR a gateway has to route this command"); }

}  // namespace asterias::kv
