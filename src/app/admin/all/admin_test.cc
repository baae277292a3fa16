// Tests the table of operator commands, and the behaviour that is derived from its rows.
#include <algorithm>
#include <set>

#include <gtest/gtest.h>

#include "app/admin/all/table.h"
#include "app/admin/invocation.h"
#include "app/admin/openapi.h"

namespace asterias::app {
namespace {

const AdminCommand& row(const std::string& name) {
    return *std::ranges::find(admin_commands(), name, &AdminCommand::name);
}

TEST(AdminTable, EveryRowIsComplete) {
    std::set<std::string> names;
    for (const AdminCommand& command : admin_commands()) {
        EXPECT_TRUE(names.insert(command.name).second) << command.name;
        EXPECT_FALSE(command.help.empty() || command.operations.empty()) << command.name;
        for (const Operation& operation : command.operations) {
            EXPECT_TRUE(operation.handler) << command.name;
            EXPECT_FALSE(operation.changes && operation.name.empty()) << command.name;
            std::set<std::string> parameters{"op"};
            for (const Parameter& parameter : command.parameters_of(operation))
                EXPECT_TRUE(parameters.insert(parameter.name).second && !parameter.help.empty())
                    << command.name << " " << parameter.name;
        }
    }
}

TEST(AdminTable, OnlyReleasedRoutesAreOpenWithoutAUser) {
    const std::set<std::string> released{"status",  "why",     "nodes",
                                         "upgrade", "replica", "keyspace"};
    for (const AdminCommand& command : admin_commands())
        EXPECT_EQ(command.rights == Rights::HttpOpen, released.contains(command.name))
            << command.name;
}

TEST(AdminTable, OnlyAPostReachesAChange) {
    EXPECT_EQ(row("replica").operation_for(true, "transfer").value()->name, "transfer");
    EXPECT_EQ(row("replica").operation_for(false, "remove").value()->name, "list");
    EXPECT_EQ(row("replica").operation_for(true, "list").error().context,
              "op must be add, remove, replace or transfer, not 'list'");
    EXPECT_EQ(row("upgrade").operation_for(true, "").error().context,
              "op must be finalize, not ''");
    EXPECT_EQ(row("why").operation_for(true, "").value(), nullptr);
}

TEST(AdminOpenApi, AMethodHasTheParametersOfAllItsOperations) {
    const json::Value path = json::parse_or_null(openapi_path(row("replica")).text());
    const auto names = [&path](const char* method) {
        std::string all;
        for (const json::Value& parameter : path[method].array("parameters"))
            all += parameter.string("name") + (parameter.boolean("required") ? "! " : " ");
        return all;
    };
    EXPECT_EQ(names("get"), "op keyspace ");
    EXPECT_EQ(names("post"), "op! keyspace! force node witness own_group from ");
    EXPECT_FALSE(json::parse_or_null(openapi_path(row("why")).text()).has("post"));
}

TEST(AdminPrinter, AnyReplyBecomesLinesAndTables) {
    const json::Value reply =
        json::parse_or_null(R"({"done":true,"zones":["a","b"],"none":[],"limits":{"x":1,"y":2},)"
                            R"("nodes":[{"node":1},{"node":12345,"error":"gone"}]})");
    EXPECT_EQ(generic_text(reply),
              "done: true\nzones: a, b\nnone: -\nlimits: x=1, y=2\n"
              "nodes:\nnode   error\n1      -\n12345  gone\n");
}

}  // namespace
}  // namespace asterias::app
