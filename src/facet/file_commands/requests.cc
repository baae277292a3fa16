#include "facet/file_commands/requests.h"

#include <algorithm>
#include <ranges>

#include "base/check.h"
#include "base/text.h"
#include "core/store/arguments.h"
#include "facet/parse/options.h"
#include "facet/parse/request.h"
#include "facet/queue/names.h"

namespace asterias::file_commands {
namespace {

using kv::number_in, kv::refuse, resp::CommandId;

enum class Call : int16_t {
#define ROWS_OF "facet/file_commands/commands.def"
#define CALL_ID(number, id) id = (number),
#include "facet/all/commands.def"
};

constexpr size_t kTypeBytesMax = 255, kEtagBytesMax = 64, kShownBytes = 64;

// clang-format off
enum class Word : uint8_t {
    None, Path, Target, Bucket, Value, Part, Tags,
    Upload, Type, Etag, Offset, Length, Version, After, Count, Queue,
    IfAbsent, Replace, Recursive, Prefix,
};
constexpr kv::Keyword<Word> kKeywords[] = {
    {Word::Type, "TYPE"}, {Word::Etag, "ETAG"}, {Word::Offset, "OFFSET"}, {Word::Length, "LENGTH"},
    {Word::Version, "VERSION"}, {Word::After, "AFTER"}, {Word::Upload, "UPLOAD"},
    {Word::Count, "COUNT"}, {Word::Queue, "QUEUE"}, {Word::IfAbsent, "NX", 0},
    {Word::Prefix, "PREFIX", 0}, {Word::Replace, "REPLACE", 0}, {Word::Recursive, "RECURSIVE", 0}};

struct Shape {
    Word fixed[4];
    Word options[3]{};
    bool is_prefix = false;
};

Shape shape_of(CommandId command) {
    using enum Word;
    switch (command) {
        case CommandId::FilePut: return {{Path, Value}, {Type, Etag, IfAbsent}};
        case CommandId::FileGet: return {{Path}, {Offset, Length, Version}};
        case CommandId::FileInfo: return {{Path}};
        case CommandId::FileList: return {{Path}, {After, Count, Recursive}, true};
        case CommandId::FileDelete: return {{Path}, {Prefix}};
        case CommandId::FileRename: return {{Path, Target}, {Prefix, Replace}};
        case CommandId::FileCopy: return {{Path, Target}, {IfAbsent}};
        case CommandId::FileBegin: return {{Path}, {Type}};
        case CommandId::FilePart: return {{Path, Upload, Part, Value}, {Etag}};
        case CommandId::FileComplete: return {{Path, Upload, Tags}, {Etag, IfAbsent}};
        case CommandId::FileParts:
        case CommandId::FileAbort: return {{Path, Upload}};
        case CommandId::FileUploads: return {{Path}, {After, Upload, Count}, true};
        case CommandId::FileCreate:
        case CommandId::FileDrop: return {{Bucket}, {}, true};
        case CommandId::FileBuckets: return {{}, {After, Count}};
        case CommandId::FileNotify: return {{Path}, {Queue}, true};
        default: return {};
    }
}
// clang-format on

std::string in_quotes(std::string_view text) {
    return "'" + without_controls(text.substr(0, kShownBytes)) + "'";
}

Result<file::Path> path_in(std::string_view text) {
    const std::string_view bucket = text.substr(0, text.find('/'));
    const std::string_view key = text.substr(std::min(text.size(), bucket.size() + 1));
    if (!file::is_bucket_name(bucket))
        return refuse(in_quotes(text) + " does not begin with a bucket: " +
                      std::string(file::failure_of(file::Refusal::BadBucketName).sentence()));
    if (key.size() > file::kKeyBytesMax)
        return refuse(file::failure_of(file::Refusal::BadKey).sentence());
    return file::Path{std::string(bucket), std::string(key)};
}

// A tag and a type are later sent as headers of HTTP.
Result<std::string> etag_in(std::string_view text) {
    if (!text.empty() && text.size() <= kEtagBytesMax &&
        text.find_first_not_of("0123456789abcdefghijklmnopqrstuvwxyz-") == std::string_view::npos)
        return std::string(text);
    return refuse("a tag has 1 to 64 lower-case letters, digits and hyphens, not " +
                  in_quotes(text));
}

Result<std::string> type_in(std::string_view text) {
    const auto is_plain = [](char letter) { return letter >= ' ' && letter <= '~'; };
    if (text.contains('/') && text.size() <= kTypeBytesMax && std::ranges::all_of(text, is_plain))
        return std::string(text);
    return refuse("TYPE takes a media type such as text/plain, of at most 255 characters");
}

Result<> read_number(Word word, const Bytes& text, Request& request) {
    using enum Word;
    if (word == Upload)
        request.upload = TRY(number_in(text, 1, INT64_MAX, "an upload is a number of FILE.BEGIN"));
    if (word == Version)
        request.version = TRY(number_in(text, 1, INT64_MAX, "VERSION takes that of FILE.INFO"));
    if (word == Offset)
        request.offset = TRY(number_in(text, 0, INT64_MAX, "OFFSET takes a number of bytes"));
    if (word == Length)
        request.length =
            TRY(number_in(text, 0, kReadBytesMax, "LENGTH is 0 to 16777216 (file-read-bytes-max)"));
    if (word == Count)
        request.count = TRY(number_in(text, 1, file::kListedMax, "COUNT is 1 to 1000"));
    if (word == Part)
        request.part = static_cast<uint32_t>(TRY(number_in(
            text, 1, file::kPartsMax, "the number of a part is 1 to 10000 (file-parts-max)")));
    return {};
}

Result<> read_word(Word word, const Bytes& text, Request& request) {
    using enum Word;
    if (word == Path || word == Bucket) request.path = TRY(path_in(text.view()));
    if (word == Bucket && !request.path.key.empty())
        return refuse("the name of a bucket has no slash, unlike " + in_quotes(text.view()));
    if (word == Target) request.target = TRY(path_in(text.view()));
    if (word == Value) request.value = text;
    if (word == Type) request.type = TRY(type_in(text.view()));
    if (word == Etag) request.etag = TRY(etag_in(text.view()));
    if (word == After && text.size() > file::kBucketNameBytesMax + 1 + file::kKeyBytesMax)
        return refuse("AFTER is longer than any path (file-key-bytes-max)");
    if (word == After) request.after = text.str();
    if (word == Queue && (text.empty() || !queue::Name::read(text.view())))
        return refuse(in_quotes(text.view()) + " is no name of a queue");
    if (word == Queue) request.queue = text.str();
    if (word != Tags) return read_number(word, text, request);
    if (text.empty()) return refuse("name the tag of each part, with commas between them");
    for (const auto tag : std::views::split(text.view(), ',')) {
        if (request.tags.size() == file::kPartsMax)
            return refuse("a file has at most 10000 parts (file-parts-max)");
        request.tags.push_back(TRY(etag_in(std::string_view(tag))));
    }
    return {};
}

Result<> check_paths(const Shape& shape, const Request& request) {
    const bool needs_key = shape.fixed[0] == Word::Path && !request.is_prefix;
    if (needs_key && (request.path.key.empty() ||
                      (shape.fixed[1] == Word::Target && request.target.key.empty())))
        return refuse("the path of a file is BUCKET/KEY, such as logs/monday.txt");
    if (shape.fixed[0] == Word::Path && !request.after.empty() &&
        !request.after.starts_with(request.path.bucket + "/"))
        return refuse("AFTER takes a path in the same bucket");
    return {};
}

}  // namespace

Result<Request> read_request(CommandId command, std::span<const Bytes> words) {
    const Shape shape = shape_of(command);
    Request request{.command = command, .is_prefix = shape.is_prefix};
    const auto use = [&](Word word, std::span<const Bytes> given) {
        request.if_absent |= word == Word::IfAbsent;
        request.replaces |= word == Word::Replace;
        request.is_recursive |= word == Word::Recursive;
        request.is_prefix |= word == Word::Prefix;
        return given.empty() ? Result<>() : read_word(word, given[0], request);
    };
    const kv::Grammar<Word> grammar{kKeywords, shape.fixed, shape.options};
    TRY(grammar.read(words, use));
    TRY(check_paths(shape, request));
    return request;
}

Request request_in(const kv::Command& command) {
    auto request =
        read_request(static_cast<CommandId>(command.number2), std::span(command.values).subspan(1));
    CHECK(request.has_value(), "the translation has read these words");
    return std::move(*request);
}

}  // namespace asterias::file_commands

namespace asterias::kv {

Translation parse_file(const CommandWords& asked) {
    const auto words = asked.words.arguments();
    if (const auto read = file_commands::read_request(asked.spec.id, words.subspan(1)); !read)
        return Refused{read.error().context};
    Command command = facet_call(Facet::Files, std::to_underlying(file_commands::Call::Words),
                                 {words.begin(), words.end()});
    command.number2 = std::to_underlying(asked.spec.id);
    return Translated{std::move(command)};
}

Reply file_words(Run&) { return Reply::error("ERR a gateway has to run this command"); }

}  // namespace asterias::kv
