#include <gtest/gtest.h>

#include "facet/topic_commands/requests.h"
#include "tool/kafka/compare.h"
#include "tool/kafka/copier.h"
#include "tool/kafka/login.h"
#include "tool/kafka/tunnel.h"

namespace asterias::app::from_kafka::import_test {

Result<Properties> login(std::string_view url, std::string_view file,
                         const AccessOptions& options = {}) {
    return login_properties(url, options, TRY(read_properties(file)));
}

TEST(KafkaLogin, ScramGivesTheExampleOfRfc7677) {
    const ScramClient client{"SCRAM-SHA-256", "user", "pencil", "rOprNGfwEbeRWgbNEkqO"};
    const std::string nonces = "r=" + client.nonce + "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0";
    const std::string salt = ",s=W22ZaJ0SNY7soEsUEjb6gQ==";
    const auto answer = client.answer(nonces + salt + ",i=4096").value();
    EXPECT_EQ(answer.message,
              "c=biws," + nonces + ",p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=");
    EXPECT_EQ(answer.acceptance, "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=");
    EXPECT_FALSE(client.answer(nonces + salt + ",i=1"));
    EXPECT_FALSE(client.answer("r=another" + salt + ",i=4096"));
    EXPECT_EQ((ScramClient{"", "a,b=", "", "n"}.first_message()), "n,,n=a=2Cb=3D,r=n");
}

TEST(KafkaLogin, ReadsTheFileOfKafkasJavaTools) {
    const auto found = login("kafka://a,[::1]:7/", R"(# comment \
security.protocol = SASL_SSL
sasl.mechanism: SCRAM-SHA-512
sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required \
    username="ann" \
    password = "a b;\\"=";
ssl.truststore.type=PEM
ssl.truststore.location=/ca.pem
ssl.endpoint.identification.algorithm=
group.id=mine)");
    EXPECT_EQ(found.value(), (Properties{{"bootstrap.servers", "a:9092,[::1]:7"},
                                         {"security.protocol", "sasl_ssl"},
                                         {"sasl.mechanism", "SCRAM-SHA-512"},
                                         {"sasl.username", "ann"},
                                         {"sasl.password", "a b;\"="},
                                         {"ssl.ca.location", "/ca.pem"},
                                         {"ssl.endpoint.identification.algorithm", "none"}}));
}

TEST(KafkaLogin, TheUrlAndTheOptionsChooseTheProtocol) {
    EXPECT_EQ(login("kafka://a", "")->at("security.protocol"), "plaintext");
    EXPECT_EQ(login("kafkas://a", "")->at("security.protocol"), "ssl");
    EXPECT_EQ(login("kafka://u@a", "sasl.password=p\r\n")->at("security.protocol"),
              "sasl_plaintext");
    const auto both = login("kafka://u@a", "sasl.password=p", {.tls_ca = "ca"}).value();
    EXPECT_EQ(both.at("security.protocol"), "sasl_ssl");
    EXPECT_EQ(both.at("sasl.mechanism"), "PLAIN");
}

TEST(KafkaLogin, RefusesWhatLibrdkafkaCannotUseWithoutShowingAPassword) {
    for (const auto& result :
         {login("kafka://u:secret@a", ""), login("kafka://", ""), login("kafka://a/b", ""),
          login("kafka://a", "ssl.truststore.location=a.jks\nssl.truststore.password=secret"),
          login("kafka://a", "ssl.keystore.type=JKS"), login("kafka://a", "a=secret\\u00e4"),
          login("kafka://a", "sasl.jaas.config=a.Krb5LoginModule required password=secret;")}) {
        ASSERT_FALSE(result);
        EXPECT_FALSE(result.error().context.contains("secret"));
    }
}

records::Record record_at(int64_t offset, std::string_view key,
                          std::optional<Bytes> value = Bytes::literal("value")) {
    return {offset, 1000 + offset % 2, Bytes::copy(key), std::move(value)};
}

// Returns what the cluster stores for the commands. It checks them as a gateway does.
std::vector<Bytes> batches_of(const Chunk& chunk, size_t bytes_max) {
    std::vector<Bytes> batches;
    int64_t end = chunk.from;
    for (const ImportStep& step : steps_of(chunk, "origin", bytes_max)) {
        std::vector<Bytes> words;
        for (const std::string& word : std::span(step.command).subspan(1))
            words.push_back(Bytes::copy(word));
        const topic::Import copy =
            topic_commands::read_request(resp::CommandId::TopicImport, words).value().copy;
        EXPECT_EQ(copy.from, std::exchange(end, step.to));
        EXPECT_EQ(copy.to, step.to);
        EXPECT_LE(copy.batches.size(), bytes_max);
        EXPECT_LE(records::split(copy.batches).size(), topic_commands::kImportBatchesMax);
        for (const Bytes& batch : records::split(copy.batches)) {
            EXPECT_TRUE(records::validate_copy(batch));
            batches.push_back(batch);
        }
    }
    EXPECT_EQ(end, chunk.to);
    return batches;
}

TEST(KafkaWriter, CommandsCarryEveryRecordWithItsOffsetAndItsKindOfTime) {
    constexpr int64_t kFar = int64_t{1} << 40;
    Chunk chunk{.partition = {"t", 0}, .from = 5, .to = 2 * kFar, .start = 900};
    for (int64_t i = 0; i < 3000; ++i) {
        chunk.records.push_back(record_at(7 + 3 * i + (i > 100 ? kFar : 0), "key"));
        chunk.has_append_time.push_back(i >= 500);
    }
    chunk.records[1] = {10, -1, std::nullopt, std::nullopt, {{Bytes::literal("a")}, {{}, Bytes()}}};
    for (const size_t bytes_max : {size_t{2000}, size_t{1} << 20}) {
        std::vector<records::Record> stored;
        for (const Bytes& batch : batches_of(chunk, bytes_max)) {
            EXPECT_EQ(records::read_head(batch.view())->has_append_time, stored.size() >= 500);
            std::ranges::move(records::read_records(batch).value(), std::back_inserter(stored));
        }
        EXPECT_TRUE(stored == chunk.records);
    }
    EXPECT_TRUE(batches_of({.partition = {"t", 0}, .from = 3, .to = 4}, 2000).empty());
}

TEST(KafkaWriter, TheGatewayRefusesACopyThatIsDamagedOrHasAProducer) {
    const std::vector<records::Record> all{record_at(4, "a"), record_at(9, "b")};
    std::string damaged = records::build_copy(all, records::Codec::None).str();
    damaged.back() ^= 1;
    EXPECT_FALSE(records::validate_copy(Bytes::copy(damaged)));
    EXPECT_FALSE(records::validate_copy(records::build(all, {.producer = {1, 0}}).bytes));
    EXPECT_FALSE(records::validate_copy(records::build_marker({}, true, 0)));
    const std::vector<records::Record> twice{all[0], all[0]};
    EXPECT_FALSE(records::validate_copy(records::build_copy(twice, records::Codec::None)));
}

TEST(KafkaCompare, FindsARecordThatDiffersOrIsMissing) {
    const records::Record one = record_at(3, "a"), other = record_at(3, "a", Bytes());
    RecordJudge differing(true), missing(false);
    differing.see(&one, &one);
    EXPECT_EQ(differing.verdict(true), "");
    differing.see(&one, &other);
    EXPECT_EQ(differing.verdict(false), "the records at the offset 3 differ");
    missing.see(&one, nullptr);
    EXPECT_EQ(missing.verdict(false), "only Kafka has the record at the offset 3");
}

TEST(KafkaCompare, CompactionExplainsOnlyAReplacedRecordOrATombstone) {
    const records::Record a = record_at(1, "a"), b = record_at(2, "b"), a_again = record_at(3, "a"),
                          b_deleted = record_at(4, "b", std::nullopt);
    RecordJudge judge(true);
    judge.see(&a, nullptr);
    judge.see(nullptr, &b);
    judge.see(&a_again, &a_again);
    EXPECT_EQ(judge.verdict(false), "");
    EXPECT_EQ(judge.verdict(true), "only the cluster has the record at the offset 2");
    judge.see(nullptr, &b_deleted);
    EXPECT_EQ(judge.verdict(true), "");
}

}  // namespace asterias::app::from_kafka::import_test
