#include "wire/admin/fields.h"

#include <gtest/gtest.h>

#include "wire/admin/findings.h"
#include "wire/admin/keyspaces.h"
#include "wire/admin/nodes.h"

namespace asterias::admin {
namespace {

template <Record T>
std::string written_again(std::string_view text) {
    return to_json(from_text<T>(text)).text();
}

TEST(AdminFields, ADocumentKeepsItsOrderAndLeavesOutEmptyOptionals) {
    const std::string versions =
        R"({"level":1,"newest":3,"finalized":false,"nodes":[{"node":1,"knows":3},)"
        R"({"node":2,"error":"a \"b\""}]})";
    EXPECT_EQ(written_again<FormatVersions>(versions), versions);
    const std::string settings = R"({"generation":7,"settings":{"a":"1","b":""},"unused":{}})";
    EXPECT_EQ(written_again<Settings>(settings), settings);
}

TEST(AdminFields, MissingFieldsKeepTheirDefaultsAndUnknownOnesAreIgnored) {
    EXPECT_EQ(written_again<KeyspaceProgress>(R"({"later":[{"id":9}],"done":true})"),
              R"({"id":0,"done":true})");
    EXPECT_EQ(written_again<KeyspaceProgress>("<html>"), R"({"id":0,"done":false})");
}

TEST(AdminFields, AnErrorStandsInThePlaceOfAReport) {
    using Keyspace = KeyspaceList::Keyspace;
    EXPECT_TRUE(written_again<Keyspace>(R"({"now":{"error":"no leader"}})")
                    .ends_with(R"(,"now":{"error":"no leader"}})"));
    EXPECT_EQ(from_text<Keyspace>(R"({"now":{"leader":2}})").now.value().value().leader, 2u);
}

TEST(AdminFields, FindingsTravelWithoutBrackets) {
    const std::string one =
        R"({"node":1,"group":2,"keyspace":"k","severity":"note","what":"w","next":"n",)"
        R"("code":"of-a-later-version"})";
    for (const std::string& text : {std::string(), one, one + "," + one})
        EXPECT_EQ(encode_findings(decode_findings(text).value()), text);
    EXPECT_FALSE(decode_findings(one.substr(1)));
}

TEST(AdminFields, OnlyAFindingOfAnEarlierVersionHasTheCodeUnknown) {
    static_assert(!std::is_default_constructible_v<Finding>);
    EXPECT_EQ(encode_findings({Finding(FindingCode::DiskFull, "w", "n")}),
              R"({"node":0,"group":0,"keyspace":"","severity":"critical","what":"w","next":"n",)"
              R"("code":"disk-full"})");
    const auto earlier = decode_findings(R"({"node":1,"severity":"note","what":"w"})").value();
    EXPECT_EQ(earlier.at(0).code, "unknown");
    EXPECT_EQ(earlier.at(0).severity, Severity::Note);
}

}  // namespace
}  // namespace asterias::admin
