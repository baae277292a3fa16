#include <gtest/gtest.h>

#include "proto/regex/pattern.h"

namespace asterias::regex {
namespace {

// Returns the selected ones of some names, after checking them against the required prefix.
std::string selected_by(std::string_view source) {
    const auto selector = Selector::compile(source);
    if (!selector) return "error";
    std::string all;
    for (const std::string_view name : {"amq.gen", "jobs", "jobs.dead", "old.jobs", "\xff"}) {
        if (!selector->selects(name)) continue;
        EXPECT_TRUE(name.starts_with(required_prefix(source))) << source;
        all.append(all.empty() ? "" : " ").append(name);
    }
    return all;
}

TEST(Selector, APatternOccursAnywhereInTheBytesOfAName) {
    EXPECT_EQ(selected_by("jobs"), "jobs jobs.dead old.jobs");
    EXPECT_EQ(selected_by("^jobs$"), "jobs");
    EXPECT_EQ(selected_by("^amq|dead"), "amq.gen jobs.dead");
    EXPECT_EQ(selected_by("^.$"), "\xff");
    EXPECT_EQ(selected_by(""), selected_by(".*"));
}

TEST(Selector, TheUsualLookaroundsExcludeNames) {
    EXPECT_EQ(selected_by(R"(^(?!amq\.).*)"), "jobs jobs.dead old.jobs \xff");
    EXPECT_EQ(selected_by(R"(^(?!amq|[)o]ld)(?=.*\.))"), "jobs.dead");
    EXPECT_EQ(selected_by(R"(jobs.*(?<!\.dead)$)"), "jobs old.jobs");
    EXPECT_EQ(selected_by(R"(^(?!old)[a-z.]+(?<!dead|gen)$)"), "jobs");
    EXPECT_EQ(selected_by("^((?!jobs).)*$"), "amq.gen \xff");
    EXPECT_EQ(selected_by("^(?:(?!j|q).)*$"), "\xff");
}

TEST(Selector, WhatCannotBeSplitIsAnError) {
    for (const std::string_view source : {"^(?!a)b|c", "(?!a)", "^a(?!b)", "^(?!a)*b", "(?<!a)b",
                                          "(a)\\1", "^(?!a", "a)", "[", "(?i)a.*(?<!b)$"})
        EXPECT_EQ(selected_by(source), "error") << source;
}

TEST(Selector, TheRequiredPrefixEndsBeforeWhatMayVary) {
    EXPECT_EQ(required_prefix(R"(^jobs\.(a|b))"), "jobs.");
    EXPECT_EQ(required_prefix("^jobs?"), "job");
    EXPECT_EQ(required_prefix(R"(^a\d)"), "a");
    for (const std::string_view source : {"jobs", "^a|b", "^(?i)a", "^*a", "^[a]"})
        EXPECT_EQ(required_prefix(source), "") << source;
}

}  // namespace
}  // namespace asterias::regex
