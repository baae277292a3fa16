#include "facet/secrets/secrets.h"

#include <gtest/gtest.h>

#include "facet/certificate/records.h"
#include "facet/flow/definition.h"
#include "facet/flow/work.h"
#include "facet/job/records.h"
#include "facet/mqtt/bridge_calls.h"
#include "facet/names/entry.h"

namespace asterias::secrets {
namespace {

using Names = std::vector<std::string>;

kv::Item element(std::string_view key, Bytes value) {
    return {kv::Space::Elements, Bytes::copy(key), std::move(value)};
}

kv::Item rule_with(std::string_view key, const Bytes& text) {
    return element("c12345678", names::encode(names::Rule{std::string(key), text.str()}));
}

Names gaps_in(kv::Facet facet, const std::vector<kv::Item>& items) {
    Gaps gaps;
    for (const kv::Item& item : items)
        gaps.note(facet, item);
    return gaps.names();
}

// Each secret contains HUSH. The last item has no secret.
std::vector<kv::Item> expect_left_out(kv::Facet facet, const std::vector<kv::Item>& items,
                                      const Names& expected) {
    wire::Writer out;
    for (const kv::Item& item : items)
        kv::encode(out, item);
    const Bytes whole = out.take(), shown = leave_out(facet, whole).value();
    EXPECT_FALSE(shown.view().contains("HUSH"));
    EXPECT_EQ(leave_out(kv::Facet::None, whole).value(), whole);
    auto saved = kv::decode_items(shown).value();
    EXPECT_EQ(saved.size(), items.size());
    EXPECT_EQ(saved.back(), items.back());
    EXPECT_EQ(gaps_in(facet, items), Names());
    EXPECT_EQ(gaps_in(facet, saved), expected);
    for (const std::string& name : expected)
        EXPECT_TRUE(std::ranges::any_of(kRemedies, [&](const Remedy& remedy) {
            return remedy.facet == facet && name.starts_with(remedy.prefix);
        }));
    return saved;
}

TEST(Secrets, OfTheProxy) {
    using namespace certificate;
    const Secret plain{.text = "HUSH"}, sealed{"1a", "box"};
    expect_left_out(
        kv::Facet::Names,
        {rule_with(kAccountKey, members::encode(Account{.key = plain, .binding_key = plain})),
         rule_with("certificate a",
                   members::encode(Certificate{Issued{.key = plain}, Renewal{.key = plain}})),
         rule_with("route r", Bytes::literal(R"({"request-headers":{"set":{"Cookie":"HUSH"}}})")),
         rule_with("certificate b",
                   members::encode(Certificate{Issued{.key = sealed}, Renewal{}}))},
        {"acme account", "certificate a", "route r"});
}

TEST(Secrets, OfBridges) {
    using mqtt::BridgeSecrets;
    expect_left_out(kv::Facet::Mqtt,
                    {element("Sa", members::encode(BridgeSecrets{.password = "HUSH"})),
                     element("Sb", members::encode(BridgeSecrets{.files = {.key = "HUSH"}})),
                     element("Sc", members::encode(BridgeSecrets{.files = {.authorities = "ca"}}))},
                    {"bridge a", "bridge b"});
}

TEST(Secrets, OfJobs) {
    const auto spec_at = [](uint64_t serial, const job::Spec& spec) {
        return element(job::key_of(job::Table::Spec, serial), members::encode(spec));
    };
    expect_left_out(
        kv::Facet::Jobs,
        {element("pweb", members::encode(job::Program{.name = "web", .serial = 7})),
         spec_at(7, {.secrets = {{"KEY", "HUSH"}}}), spec_at(8, {.environment = {{"A", "1"}}})},
        {"job web"});
}

TEST(Secrets, OfFlowsAndQueuedCalls) {
    const Bytes definition = Bytes::literal(
        R"({"step":[{"name":"a","call":"s","headers":{"X-Api-Key":"HUSH","Cookie":"${input.c}"},)"
        R"("compensation":{"call":"s","headers":{"Authorization":"HUSH"}}}]})");
    const flow::QueuedCall call{Bytes::literal("GET"),
                                Bytes::literal("/"),
                                {Bytes::literal("authorization"), Bytes::literal("HUSH")}};
    const auto saved =
        expect_left_out(kv::Facet::Flows,
                        {element("d1", definition), element("n1", members::encode(call)),
                         element("n2", Bytes::literal(R"({"token":"visible"})"))},
                        {"flows", "queued calls"});
    EXPECT_TRUE(flow::read_definition(saved[0].value).has_value());
    EXPECT_TRUE(saved[0].value.view().contains("${input.c}"));
}

TEST(Secrets, AreRecognisedByWholeWordsOfAHeadersName) {
    for (const char* name : {"Proxy-Authorization", "X_API_KEY", "X-Consul-Token"})
        EXPECT_TRUE(is_credential(name)) << name;
    for (const char* name : {"X-Author", "Idempotency-Key", "Content-Type"})
        EXPECT_FALSE(is_credential(name)) << name;
}

}  // namespace
}  // namespace asterias::secrets
