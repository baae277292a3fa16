// Tests DUMP and RESTORE on the store. tests/cli/test_import_export.py exchanges payloads with a
// real Redis.
#include "wire/rdb/dump.h"

#include "facet/all/calls_test_bench.h"

namespace asterias::kv {
namespace {

class DumpAndRestore : public CallBench {
protected:
    // Sends RESTORE without flags, which replaces an existing key.
    Reply restore(const std::string& key, const Bytes& payload) {
        return call({"RESTORE", key, payload.str(), "0"});
    }
    static rdb::DumpBuilder numbers(rdb::Type type, int count, int64_t deadline_ms = 0) {
        rdb::DumpBuilder out(type);
        for (int i = 0; i < count; ++i)
            out.add({std::to_string(i), "v" + std::to_string(i), -0.5 * i, i % 2 * deadline_ms});
        return out;
    }
};

TEST_F(DumpAndRestore, EachTypeReplacesAnotherAndLeavesNoElementBehind) {
    using enum rdb::Type;
    const std::tuple<rdb::Type, std::vector<std::string>, std::string> types[] = {
        {Hash, {"HGET", "copy", "2"}, "v2"},
        {List, {"LINDEX", "copy", "2"}, "v2"},
        {SortedSet, {"ZSCORE", "copy", "2"}, "-1"}};
    for (const int count : {3, 1000, 3})
        for (const auto& [type, read, wanted] : types) {
            const Bytes payload = numbers(type, count).payload();
            EXPECT_EQ(restore("k", payload), Reply::ok());
            EXPECT_EQ(restore("copy", call({"DUMP", "k"}).text), Reply::ok());
            EXPECT_EQ(call({"DUMP", "copy"}).text.size(), payload.size());
            EXPECT_EQ(call(read).text.view(), wanted);
            EXPECT_EQ(unreachable(), 0u);
        }
}

TEST_F(DumpAndRestore, AStringIsDumpedWholeWhereverItLies) {
    for (const size_t size : {0, 12'000, 50'000}) {
        const std::string text = std::string(size, 'x') + "end";
        rdb::DumpBuilder wanted(rdb::Type::String);
        wanted.add({.value = text});
        call({"SET", "k", text});
        EXPECT_TRUE(call({"DUMP", "k"}).text == wanted.payload()) << size;
    }
}

TEST_F(DumpAndRestore, TheErrorNamesTheLimitThatADocumentExceeds) {
    const std::string nested = std::string(128, '[') + std::string(128, ']');
    rdb::DumpBuilder document(rdb::Type::Json);
    document.add({.value = nested});
    EXPECT_TRUE(restore("k", document.payload()).text.view().contains("document-depth-max"));
}

TEST_F(DumpAndRestore, ARepeatedMemberIsRefusedAndTheOldValueStays) {
    call({"SET", "k", "old"});
    for (const auto type : {rdb::Type::Hash, rdb::Type::Set, rdb::Type::SortedSet})
        for (const int count : {3, 1000}) {
            auto twice = numbers(type, count);
            twice.add({"1"});
            EXPECT_EQ(restore("k", twice.payload()), Reply::error("ERR Bad data format"));
            EXPECT_EQ(call({"GET", "k"}).text.view(), "old");
            EXPECT_EQ(elements(), 0u);
        }
}

TEST_F(DumpAndRestore, FieldsKeepTheirDeadlines) {
    constexpr int64_t kFar = 4'000'000'000'000;
    restore("k", numbers(rdb::Type::Hash, 1000, kFar).payload());
    const Bytes payload = call({"DUMP", "k"}).text;
    restore("early", payload);
    EXPECT_EQ(call({"HLEN", "early"}).integer, 1000);
    pass(kFar);
    restore("late", payload);
    EXPECT_EQ(call({"HLEN", "early"}).integer, 500);
    EXPECT_EQ(call({"HLEN", "late"}).integer, 500);
    rdb::DumpBuilder past(rdb::Type::Hash);
    past.add({"f", "v", 0, kFar});
    EXPECT_EQ(restore("late", past.payload()), Reply::ok());
    EXPECT_EQ(call({"EXISTS", "late"}).integer, 0);
    EXPECT_EQ(unreachable(), 0u);
}

}  // namespace
}  // namespace asterias::kv
