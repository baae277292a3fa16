#include <gtest/gtest.h>

#include "facet/file/events/calls.h"
#include "facet/file/file_test_bench.h"
#include "facet/file/versions.h"

namespace asterias::file::events_test {
namespace {

using Texts = std::vector<std::string>;

const Texts kAllEvents{"s3:ObjectCreated:*", "s3:ObjectRemoved:*", "s3:ObjectTagging:*",
                       "s3:LifecycleExpiration:*", "s3:ObjectAcl:Put"};

struct BucketEvents : testing::Test, Bench {
    BucketEvents() { ask(MakeBucket{"b"}).value(); }

    void watch(std::vector<EventRule> rules) { ask(SetEventRules{"b", std::move(rules)}).value(); }
    void watch_all() { watch({{.id = "all", .target = {false, "q"}, .events = kAllEvents}}); }
    Written put(const std::string& key) { return ask(Commit{.path = {"b", key}}).value(); }
    // Empties the first outbox.
    std::vector<Event> take() {
        const PendingWork pending_work = ask(ReadChores()).value();
        std::vector<Event> events;
        events.reserve(pending_work.messages.size());
        for (const Bytes& message : pending_work.messages)
            events.push_back(members::decode<Event>(message).value());
        if (!events.empty()) ask(TakeArrivals{pending_work.outbox, events.size()}).value();
        return events;
    }
    Texts take_names() {
        Texts names;
        for (const Event& event : take())
            names.push_back(event.name.substr(3) + " " + event.path.key);
        return names;
    }
};

TEST_F(BucketEvents, EachKindOfChangeHasItsEvent) {
    watch_all();
    put("a");
    put("a");
    ask(Commit{.path = {"b", "form"}, .cause = EventKind::Post}).value();
    ask(Copy{{"b", "a"}, {"b", "copy"}}).value();
    ask(Rename{{"b", "copy"}, {"b", "moved"}}).value();
    const uint64_t id = ask(BeginMultipart{{"b", "parts"}})->count;
    ask(CommitPart{{"b", "parts"}, id, {.number = 1, .extent = write("x")}}).value();
    ask(CompleteMultipart{{"b", "parts"}, id, {{1}}}).value();
    ask(Amend{.path = {"b", "a"}, .tags = Tags{{"k", "v"}}}).value();
    ask(Amend{.path = {"b", "a"}, .tags = Tags()}).value();
    ask(Amend{.path = {"b", "a"}, .acl = "acl"}).value();
    ask(Remove{"b", {"a", "missing"}}).value();
    ask(RemovePrefix{"b", "mo"}).value();
    ask(Delete{"b", {{"form"}, {"missing"}}}).value();
    EXPECT_EQ(
        take_names(),
        (Texts{"ObjectCreated:Put a", "ObjectCreated:Put a", "ObjectCreated:Post form",
               "ObjectCreated:Copy copy", "ObjectRemoved:Delete copy", "ObjectCreated:Copy moved",
               "ObjectCreated:CompleteMultipartUpload parts", "ObjectTagging:Put a",
               "ObjectTagging:Delete a", "ObjectAcl:Put a", "ObjectRemoved:Delete a",
               "ObjectRemoved:Delete moved", "ObjectRemoved:Delete form"}));
    EXPECT_EQ(totals().arrivals, 0u);
}

TEST_F(BucketEvents, ARepeatedOrRefusedCallHasNoEvent) {
    watch_all();
    const Commit commit{.path = {"b", "k"}, .extent = write("x")};
    ask(commit).value();
    ask(commit).value();
    EXPECT_EQ(refusal(Commit{.path = {"b", "k"}, .condition = {.is_absent = true}}),
              Refusal::Exists);
    EXPECT_EQ(refusal(Commit{.path = {"b", "k"}, .cause = EventKind::Delete}), Refusal::Invalid);
    EXPECT_EQ(take_names(), Texts{"ObjectCreated:Put k"});
}

TEST_F(BucketEvents, AnEventNamesItsVersion) {
    ask(SetVersioning{"b"}).value();
    watch_all();
    const VersionId object = put("k").version_id;
    const VersionId marker = ask(Delete{"b", {{"k"}}})->items.at(0).version_id;
    ask(Delete{"b", {{"k", object}}}).value();
    const std::vector<Event> events = take();
    ASSERT_EQ(events.size(), 3u);
    EXPECT_EQ(events[0].version_id, object);
    EXPECT_EQ(events[1].name, "s3:ObjectRemoved:DeleteMarkerCreated");
    EXPECT_EQ(events[1].version_id, marker);
    EXPECT_EQ(events[2].name, "s3:ObjectRemoved:Delete");
    EXPECT_EQ(events[2].version_id, object);
    EXPECT_EQ(events[2].etag, "");
    EXPECT_LT(events[0].sequence, events[1].sequence);
    EXPECT_LT(events[1].sequence, events[2].sequence);
}

TEST_F(BucketEvents, AnExpiryHasEventsOfItsOwn) {
    stores[kv::Facet::Files].now_ms = 20'000 * kDayMs;
    put("plain");
    watch_all();
    put_rules("b", {{.date_ms = 0}});
    apply_rules();
    EXPECT_EQ(take_names(), Texts{"LifecycleExpiration:Delete plain"});
    ask(SetVersioning{"b"}).value();
    put("k");
    put_rules("b", {{.date_ms = 0}});
    ask(ApplyLifecycle()).value();
    const Texts names = take_names();
    ASSERT_GE(names.size(), 2u);
    EXPECT_EQ(names[1], "LifecycleExpiration:DeleteMarkerCreated k");
}

TEST_F(BucketEvents, FiltersSelectAndEachTargetGetsOneMessage) {
    const Texts created{"s3:ObjectCreated:*"};
    watch({{"jpg", {false, "q"}, true, created, "in/", ".jpg"},
           {"cats", {false, "q"}, true, created, "in/cat"},
           {"gone", {true, "q"}, false, {"s3:ObjectRemoved:Delete"}}});
    for (const char* key : {"in/cat.jpg", "in/dog.png", "out/dog.jpg", "in/cat.png"})
        put(key);
    ask(Remove{"b", {"in/dog.png"}}).value();
    const std::string queue = outbox_of({false, "q"}), topic = outbox_of({true, "q"});
    EXPECT_EQ(ask(ReadChores{.skipped = {queue}})->outbox.queue, topic);
    EXPECT_EQ(ask(ReadChores{.skipped = {queue, topic}})->outbox.queue, "");
    EXPECT_EQ(take_names(),
              (Texts{"ObjectCreated:Put in/cat.jpg", "ObjectCreated:Put in/cat.png"}));
    EXPECT_EQ(take_names(), Texts{"ObjectRemoved:Delete in/dog.png"});
    EXPECT_TRUE(target_in(topic)->is_topic);
    EXPECT_FALSE(target_in("@host/queue/q").has_value());
}

TEST_F(BucketEvents, RulesEndWithTheirBucketButEventsDoNot) {
    watch_all();
    EXPECT_EQ(ask(ListBuckets{.with_events = true})->events.at(0).rules.at(0).id, "all");
    EXPECT_TRUE(ask(ListBuckets())->events.at(0).rules.empty());
    put("k");
    ask(Remove{"b", {"k"}}).value();
    ask(RemoveBucket{"b"}).value();
    ask(MakeBucket{"b"}).value();
    put("later");
    EXPECT_TRUE(ask(ReadEventRules{"b"})->rules.empty());
    EXPECT_EQ(take().size(), 2u);
    EXPECT_FALSE(tables().contains(static_cast<char>(Table::EventRules)));
}

TEST(EventNames, EachFormHasItsOwn) {
    for (const char* name : {"s3:ObjectAccessed:*", "s3:*", "s3:ObjectCreated:", ":*", ""})
        EXPECT_FALSE(is_event_name(name, true)) << name;
    EXPECT_FALSE(is_event_name("s3:ObjectCreated:PutTagging", false));
    EXPECT_TRUE(is_event_name("s3:ObjectCreated:PutTagging", true));
    EventRule rule{.events = {"s3:ObjectRemoved:*", "s3:ObjectCreated:*"}};
    EXPECT_EQ(event_name_for(rule, EventKind::ExpiryDelete), "");
    EXPECT_EQ(event_name_for(rule, EventKind::PutRetention), "");
    rule.is_minio = true;
    EXPECT_EQ(event_name_for(rule, EventKind::ExpiryDelete), "s3:ObjectRemoved:Delete");
    EXPECT_EQ(event_name_for(rule, EventKind::PutTags), "s3:ObjectCreated:PutTagging");
}

TEST(EventMessages, EachFormHasOnlyTheFieldsOfItsOriginal) {
    Event event{.name = "s3:ObjectCreated:Put",
                .rule = "r",
                .path = {"b", "a/b c+\""},
                .bytes = 3,
                .etag = "tag",
                .version_id = kNullVersion,
                .sequence = 0xAB,
                .time_ms = 86'400'000 + 3'723'004};
    EXPECT_EQ(json_of(event),
              R"({"Records":[{"eventVersion":"2.1","eventSource":"aws:s3","awsRegion":"us-east-1",)"
              R"("eventTime":"1970-01-02T01:02:03.004Z","eventName":"ObjectCreated:Put",)"
              R"("userIdentity":{"principalId":""},)"
              R"("requestParameters":{"sourceIPAddress":"0.0.0.0"},)"
              R"("responseElements":{"x-amz-request-id":"","x-amz-id-2":""},)"
              R"("s3":{"s3SchemaVersion":"1.0","configurationId":"r","bucket":{"name":"b",)"
              R"("ownerIdentity":{"principalId":""},"arn":"arn:aws:s3:::b"},)"
              R"("object":{"key":"a/b+c%2B%22","size":3,"eTag":"tag","versionId":"null",)"
              R"("sequencer":"00000000000000AB"}}}]})");
    event.is_minio = true;
    event.metadata = {{"content-type", "a/b"}, {"x-amz-meta-my-name", "v"}};
    const std::string text = json_of(event);
    EXPECT_TRUE(text.starts_with(R"({"EventName":"s3:ObjectCreated:Put","Key":"b/a/b c+\"",)"));
    EXPECT_TRUE(text.contains(R"("eventName":"s3:ObjectCreated:Put")"));
    EXPECT_TRUE(text.contains(R"("key":"a%2Fb+c%2B%22")"));
    EXPECT_TRUE(text.contains(
        R"("contentType":"a/b","userMetadata":{"content-type":"a/b","X-Amz-Meta-My-Name":"v"})"));
}

}  // namespace
}  // namespace asterias::file::events_test
