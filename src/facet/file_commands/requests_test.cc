#include "facet/file_commands/requests.h"

#include <gtest/gtest.h>

namespace asterias::file_commands {
namespace {

using enum resp::CommandId;

Result<Request> read(resp::CommandId command, const std::vector<std::string>& texts) {
    std::vector<Bytes> words;
    words.reserve(texts.size());
    for (const std::string& text : texts)
        words.push_back(Bytes::copy(text));
    return read_request(command, words);
}

TEST(FileRequests, APathIsDividedAtItsFirstSlash) {
    const Request put = read(FilePut, {"logs/a//b", "", "nx", "Type", "text/plain"}).value();
    EXPECT_EQ(put.path, (file::Path{"logs", "a//b"}));
    EXPECT_TRUE(put.if_absent);
    EXPECT_FALSE(put.is_prefix);
    EXPECT_EQ(put.type, "text/plain");
    EXPECT_EQ(text_of(read(FileList, {"logs"}).value().path), "logs/");
    EXPECT_TRUE(read(FileDelete, {"logs/", "PREFIX"}).value().is_prefix);
}

TEST(FileRequests, EachMistakeIsNamed) {
    const std::tuple<resp::CommandId, std::vector<std::string>, const char*> cases[] = {
        {FilePut, {"logs", "x"}, "BUCKET/KEY"},
        {FileDelete, {"logs/"}, "BUCKET/KEY"},
        {FileRename, {"logs/a", "logs"}, "BUCKET/KEY"},
        {FilePut, {"Logs/a", "x"}, "does not begin with a bucket"},
        {FilePut, {"logs/" + std::string(1025, 'k'), "x"}, "file-key-bytes-max"},
        {FilePut, {"logs/a", "x", "TYPE", "a/b\r\nSet-Cookie: c"}, "media type"},
        {FilePut, {"logs/a", "x", "ETAG", "a\""}, "a tag has"},
        {FilePut, {"logs/a", "x", "NX", "NX"}, "given twice"},
        {FileGet, {"logs/a", "LENGTH"}, "lacks a value"},
        {FileGet, {"logs/a", "LENGTH", "16777217"}, "file-read-bytes-max"},
        {FileGet, {"logs/a", "RANGE"}, "OFFSET, LENGTH, VERSION"},
        {FileList, {"logs", "AFTER", "other/a"}, "same bucket"},
        {FilePart, {"logs/a", "1", "10001", "x"}, "file-parts-max"},
        {FileComplete, {"logs/a", "1", ""}, "tag of each part"},
        {FileComplete, {"logs/a", "1", "a,,b"}, "a tag has"},
        {FileCreate, {"logs/a"}, "no slash"},
        {FileGet, {"logs/a", "VERSIONID", "7"}, "16 hexadecimal digits"},
        {FileDelete, {"logs/a", "PREFIX", "VERSIONID", "null"}, "does not work with PREFIX"},
        {FileVersioning, {"logs", "off"}, "enabled or suspended"},
        {FileNotify, {"logs", "QUEUE", ""}, "no name of a queue"},
    };
    for (const auto& [command, words, expected] : cases) {
        const auto request = read(command, words);
        ASSERT_FALSE(request) << expected;
        EXPECT_TRUE(request.error().context.contains(expected)) << request.error().context;
    }
}

}  // namespace
}  // namespace asterias::file_commands
