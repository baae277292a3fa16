#include <gtest/gtest.h>

#include "edge/dashboard/files.h"
#include "edge/dashboard/ledger.h"
#include "edge/dashboard/report.h"
#include "edge/dashboard/sampler.h"

namespace asterias::dashboard {
namespace {

using Texts = std::vector<std::string>;

// Nodes 1, 4 and 9, of which node 4 leads `default` in term 2.
Reports calm() {
    Reports reports;
    for (const uint64_t node : {1U, 4U, 9U}) {
        Report& report = reports[node];
        report.node = node;
        report.members = {{1, {}}, {4, {}}, {9, {}}};
        report.copies["default"] = {.leader = 4, .term = 2, .nodes = {1, 4, 9}};
        report.counts.commands["default"] = 0;
    }
    return reports;
}

Sample after_calm(const Reports& reports) {
    return next_sample(next_sample({}, calm(), {}), reports, {});
}

Texts told(const Reports& reports) {
    Texts texts;
    for (const Change& change : changes_between(after_calm(calm()), after_calm(reports)))
        texts.push_back(change.text);
    return texts;
}

TEST(Report, CarriesStatusAndCounts) {
    Counts counts;
    counts.latency[3] = 7;
    counts.features = {"@queues"};
    const Report report = decode_report(Bytes::copy(encode_report(
                                            R"({"node":4,"members":[{"node":4},
            {"node":12,"connected":false,"state":"draining","zone":"b"}],
            "groups":[{"keyspace":"k","commit":9,"membership":"r1@n4 r2@n12",
                       "peers":[{"match":10},{"match":6}]}]})",
                                            "h:1", counts)))
                              .value();
    EXPECT_TRUE(report.members.at(4).connected);
    EXPECT_FALSE(report.members.at(12).connected);
    EXPECT_EQ(report.members.at(12).zone, "b");
    EXPECT_EQ(report.copies.at("k").lag_entries, 3U);
    EXPECT_EQ(report.copies.at("k").nodes, (std::set<uint64_t>{4, 12}));
    EXPECT_EQ(report.counts.latency, counts.latency);
    EXPECT_EQ(next_sample({}, {{4, report}}, {}).features, counts.features);
    for (const std::string_view bad : {"", "[]", R"({"status":3})"})
        EXPECT_FALSE(decode_report(Bytes::copy(bad)));
}

TEST(Sample, AddsTheRatesOfNodesThatDidNotRestart) {
    Reports reports = calm();
    for (auto& [node, report] : reports) {
        report.counts.clock_ms = 500;
        report.counts.commands["default"] = report.counts.latency[10] = 100;
    }
    reports[9].incarnation = 2;
    const Sample sample = after_calm(reports);
    EXPECT_EQ(sample.total.commands, 400);
    EXPECT_EQ(sample.keyspaces.at("default").commands, 400);
    EXPECT_EQ(quantile(sample.total.latency, 0.5), 768U);
    EXPECT_EQ(quantile(sample.total.sync, 0.5), 0U);
}

TEST(Sample, KeepsTheNodesWhenNoneReports) {
    EXPECT_EQ(after_calm({}).nodes.at(9).health, Health::Down);
}

TEST(Changes, NoneComeFromAskingFewerNodes) { EXPECT_EQ(told({{1, calm()[1]}}), Texts{}); }

TEST(Changes, AHigherTermOutweighsALeaderThatIsCutOff) {
    Reports reports = calm();
    reports[1].copies["default"].leader = 1;
    reports[1].copies["default"].term = 3;
    EXPECT_EQ(told(reports), Texts{"Node 1 leads default in term 3"});
}

TEST(Changes, ALeaderThatSteppedDownOrDiedLeadsNothing) {
    Reports reports = calm();
    reports[4].copies["default"].leader = 0;
    EXPECT_EQ(told(reports), Texts{"Keyspace default has no leader"});
    reports[1].members[4].connected = false;
    EXPECT_EQ(told({{1, reports[1]}}),
              (Texts{"Node 4 cannot be reached", "Keyspace default has no leader"}));
}

TEST(Changes, TheNewestCatalogueListsTheNodes) {
    Reports reports = calm();
    reports[1].counts.generation = 1;
    reports[1].members = {{1, {}}, {4, {}}, {33, {}}};
    reports[1].members[4].state = "draining";
    EXPECT_EQ(told(reports), (Texts{"Node 9 left the cluster", "Node 4 is draining",
                                    "Node 33 joined the cluster"}));
}

TEST(Protocols, TravelFromTheMetricsOfTheOpenPortsIntoRates) {
    Registry registry;
    Counts counts;
    const auto reports = [&] {
        counts.protocols = count_protocols(registry, {"resp", "dns"});
        const auto text = encode_report(R"({"node":1,"members":[{"node":1}]})", "", counts);
        return Reports{{1, decode_report(Bytes::copy(text)).value()}};
    };
    registry.counter("asterias_resp_requests_total", "", "shard=\"0\"").add(1000);
    const Sample first = next_sample({}, reports(), {});
    registry.counter("asterias_resp_requests_total", "", "shard=\"1\"").add(5);
    registry.gauge("asterias_resp_connections", "").set(3);
    registry.counter("asterias_dns_responses_total", "", "rcode=\"nxdomain\"").add(2);
    registry.counter("asterias_dns_responses_total", "", "rcode=\"servfail\"").add(1);
    counts.clock_ms = 500;
    EXPECT_EQ(
        next_sample(first, reports(), {}).total.protocols,
        (ByProtocol<double>{{"dns", {{"errors", 2}, {"requests", 6}}},
                            {"redis", {{"connections", 3}, {"errors", 0}, {"requests", 10}}}}));
}

TEST(Changes, AFailoverOfPostgreSqlNamesBothNodes) {
    Sample sample;
    const auto step = [&sample](std::optional<Primaries> primaries) {
        Reports reports = calm();
        reports[4].counts.primaries = std::move(primaries);
        const Sample before = std::exchange(sample, next_sample(sample, reports, {}));
        const auto changes = changes_between(before, sample);
        return changes.empty() ? "" : changes[0].sql_server + ": " + changes[0].text;
    };
    EXPECT_EQ(step(Primaries{{"shop", 1}}), "");
    EXPECT_EQ(step(std::nullopt), "");
    EXPECT_EQ(step(Primaries{{"shop", 0}}), "shop: PostgreSQL has no primary");
    EXPECT_EQ(step(Primaries{{"shop", 9}}),
              "shop: Node 9 took over from node 1 as the primary of PostgreSQL");
    EXPECT_EQ(step(Primaries{}), "");
}

TEST(HealthMetrics, LagIsTheAgeOfTheOldestMissingEntry) {
    Registry registry;
    HealthMetrics metrics(registry);
    const auto& lag =
        registry.histogram("asterias_keyspace_lag_seconds", "", "keyspace=\"default\"");
    const auto& entries =
        registry.gauge("asterias_keyspace_lag_entries", "", "keyspace=\"default\"");
    Report report = calm()[4];
    const auto seconds_behind = [&](uint64_t missing) {
        report.counts.clock_ms += 1000;
        report.copies["default"].commit += 10;
        report.copies["default"].lag_entries = missing;
        const uint64_t before = lag.sum_micros();
        metrics.observe(report);
        return (lag.sum_micros() - before) / 1'000'000;
    };
    EXPECT_EQ(seconds_behind(5), 0U);
    EXPECT_EQ(seconds_behind(15), 1U);
    EXPECT_EQ(seconds_behind(25), 2U);
    EXPECT_EQ(seconds_behind(3), 0U);
    EXPECT_EQ(entries.value(), 3);
    report.copies.clear();
    metrics.observe(report);
    EXPECT_EQ(entries.value(), 0);
}

TEST(Ledger, FindsEveryBrokenPromiseAndNothingElse) {
    const std::vector fates{Fate::Acknowledged, Fate::Unknown, Fate::Refused, Fate::Acknowledged};
    EXPECT_EQ(judge(fates, Texts{"0", "3"}), (Verdict{2, 0, 0}));
    EXPECT_EQ(judge(fates, Texts{"0", "3", "1", "4"}), (Verdict{2, 0, 0}));
    EXPECT_EQ(judge(fates, Texts{"0", "1"}), (Verdict{1, 1, 0}));
    for (const Texts& list :
         {Texts{"3", "0"}, Texts{"0", "2", "3"}, Texts{"0", "1", "1", "3"}, Texts{"0", "x", "3"}})
        EXPECT_EQ(judge(fates, list), (Verdict{2, 0, 1}));
}

TEST(Files, AreSmallAndNeverParseMarkup) {
    size_t bytes = 0;
    for (const auto& [name, text] : files()) {
        bytes += text.size();
        for (const char* word : {"innerHTML", "outerHTML", "insertAdjacentHTML", "document.write"})
            EXPECT_FALSE(text.contains(word)) << name;
    }
    EXPECT_GT(bytes, 0U);
    EXPECT_LE(bytes, 300'000U);
}

}  // namespace
}  // namespace asterias::dashboard
