#include "edge/dashboard/report.h"

#include <algorithm>
#include <charconv>
#include <span>

#include "edge/dashboard/object.h"

namespace asterias::dashboard {
namespace {

uint64_t leading_number(std::string_view text) {
    uint64_t n = 0;
    std::from_chars(text.data(), text.data() + text.size(), n);
    return n;
}

std::string text_in(const json::Value& object, std::string_view name) {
    const auto* found = object.find(name);
    return found ? found->text.str() : "";
}

uint64_t number_in(const json::Value& object, std::string_view name) {
    return leading_number(text_in(object, name));
}

std::span<const json::Value> list_in(const json::Value& object, std::string_view name) {
    if (const auto* found = object.find(name)) return found->items;
    return {};
}

Buckets buckets_in(const json::Value& object, std::string_view name) {
    const auto list = list_in(object, name);
    Buckets buckets{};
    for (size_t i = 0; i < std::min(list.size(), buckets.size()); ++i)
        buckets[i] = leading_number(list[i].text.view());
    return buckets;
}

Copy copy_of(const json::Value& group) {
    Copy copy;
    copy.leader = number_in(group, "leader");
    copy.term = number_in(group, "term");
    copy.wanted = number_in(group, "wanted");
    copy.up = number_in(group, "heard");
    copy.commit = number_in(group, "commit");
    copy.damaged = !text_in(group, "damage").empty();
    uint64_t slowest = copy.commit;
    for (const auto& peer : list_in(group, "peers"))
        slowest = std::min(slowest, number_in(peer, "match"));
    copy.lag_entries = copy.commit - slowest;
    const std::string members = text_in(group, "membership");  // r1@n2: replica 1 on node 2
    for (size_t at = members.find("@n"); at != std::string::npos; at = members.find("@n", at + 2))
        copy.nodes.insert(leading_number(std::string_view(members).substr(at + 2)));
    return copy;
}

}  // namespace

std::string encode_report(std::string_view status, std::string_view http, const Counts& counts) {
    const auto keyspace = [](const auto& k) {
        return Object().add("name", k.first).add("commands", k.second).text();
    };
    return Object()
        .raw("status", status)
        .add("http", http)
        .add("clock_ms", counts.clock_ms)
        .add("errors", counts.errors)
        .add("gap_ms", counts.gap_ms)
        .add("generation", counts.generation)
        .numbers("latency", counts.latency)
        .numbers("sync", counts.sync)
        .list("keyspaces", counts.commands, keyspace)
        .text();
}

Result<Report> decode_report(const Bytes& text) {
    const json::Value all = TRY(json::parse(text));
    const json::Value* status = all.find("status");
    if (!status || number_in(*status, "node") == 0)
        return fail(Errc::Corrupt, "the report names no node");
    Report report;
    report.node = number_in(*status, "node");
    report.incarnation = number_in(*status, "incarnation");
    report.http = text_in(all, "http");
    for (const auto& m : list_in(*status, "members")) {
        const auto* connected = m.find("connected");
        report.members[number_in(m, "node")] = {text_in(m, "peer"), text_in(m, "door"),
                                                text_in(m, "state"), text_in(m, "zone"),
                                                !connected || connected->text.view() == "true"};
    }
    for (const auto& group : list_in(*status, "groups"))
        report.copies[text_in(group, "keyspace")] = copy_of(group);
    report.counts = {.clock_ms = number_in(all, "clock_ms"),
                     .errors = number_in(all, "errors"),
                     .gap_ms = number_in(all, "gap_ms"),
                     .generation = number_in(all, "generation"),
                     .latency = buckets_in(all, "latency"),
                     .sync = buckets_in(all, "sync"),
                     .commands = {}};
    for (const auto& k : list_in(all, "keyspaces"))
        report.counts.commands[text_in(k, "name")] = number_in(k, "commands");
    return report;
}

}  // namespace asterias::dashboard
