#include "runtime/epoll/password.h"

#include <memory>
#include <optional>

#include <gtest/gtest.h>

#include "base/ascii.h"
#include "port/sync.h"
#include "runtime/epoll/testing.h"

namespace asterias::runtime::password_test {
namespace {

// Cheap ones; N = 2^10.
PasswordHash cheap(std::string_view text) {
    auto hash = parse_password_hash(text);
    EXPECT_TRUE(hash);
    return *hash;
}
// Of "secret", by Python's hashlib.scrypt(b"secret", salt=bytes(range(16)), n=1024, r=8, p=1).
const std::string kSecret =
    "scrypt$10$8$1$000102030405060708090a0b0c0d0e0f$"
    "31d73f8d308fcbeb94f1a48b6ccf85181402fc05d2cdf582b0052417f5580a09";

using Verdict = Users::Verdict;

port::Task<Verdict> ask(Users& users, port::Shard& shard, std::string user, std::string password) {
    port::OneShot<Verdict> verdict(shard);
    users.check(shard, {}, std::move(user), std::move(password),
                [&verdict](Verdict v) { verdict.set(v); });
    co_return co_await verdict;
}

TEST(Password, AHashIsWhatAnotherImplementationOfScryptMakes) {
    EXPECT_TRUE(matches(cheap(kSecret), "secret"));
    EXPECT_FALSE(matches(cheap(kSecret), "Secret"));
    EXPECT_EQ(describe(cheap(kSecret)), kSecret);
}

TEST(Password, ZeroBytesAtTheEndMakeAnotherPassword) {
    const std::string one("secret\0", 7);
    for (size_t zeros = 1; zeros <= 60; ++zeros)
        EXPECT_FALSE(matches(cheap(kSecret), "secret" + std::string(zeros, '\0'))) << zeros;
    const PasswordHash hash = hash_password(one).value();
    EXPECT_TRUE(matches(hash, one));
    EXPECT_FALSE(matches(hash, "secret"));
    EXPECT_FALSE(matches(hash, one + '\0'));
}

// The example of RFC 7677.
TEST(Password, AScramProofIsCheckedAndSigned) {
    const PasswordHash model{
        .scram = {{.salt = from_hex("5b6d99689d12358eeca04b141236fa81").value()}}};
    const PasswordHash hash = with_scram(cheap(kSecret), "pencil", {&model, 1});
    EXPECT_EQ(parse_password_hash(describe(hash)).value(), hash);
    const Users users({{"user", hash}});
    const std::string nonce = "rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0";
    const std::string dialogue = "n=user,r=rOprNGfwEbeRWgbNEkqO,r=" + nonce +
                                 ",s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096,c=biws,r=" + nonce;
    const std::string proof =
        from_hex("747cdb65aa56224e2352137e52d7bdcad6a0f738df30782caa69a2cfb0277554").value();
    EXPECT_EQ(to_hex(users.scram_signature(256, "user", dialogue, proof).value_or("")),
              "eabae24d1062db75a9451ff0b6ea7e98c8546549ff741e672d3251b2397de46e");
    EXPECT_FALSE(users.scram_signature(256, "user", dialogue + "x", proof));
    EXPECT_FALSE(users.scram_signature(256, "other", dialogue, proof));
    EXPECT_FALSE(users.scram_signature(512, "user", dialogue, proof));

    const PasswordHash alone = parse_stored_hash(describe(hash.scram[1])).value();
    EXPECT_TRUE(matches(alone, "pencil") && !matches(alone, "secret"));
    EXPECT_FALSE(parse_password_hash(describe(alone))) << "the settings file needs scrypt";
}

TEST(Password, AnUnknownUserHasALastingSaltOfTheUsualShape) {
    const PasswordHash hash{.scram = {{.iterations = 8192, .salt = "abcdefghijklmnopqrstuvwxy"}}};
    Users one({}), other({}), foreign({});
    one.update({{"bob", {hash}}}, "secret");
    other.update({{"bob", {hash}}}, "secret");
    foreign.update({{"bob", {hash}}}, "another");
    const ScramKeys decoy = one.scram_salt(256, "eve", "c");
    EXPECT_EQ(decoy, other.scram_salt(256, "eve", "c"));
    EXPECT_NE(decoy, foreign.scram_salt(256, "eve", "c"));
    EXPECT_NE(decoy, one.scram_salt(256, "ann", "c"));
    EXPECT_TRUE(decoy.iterations == 8192 && decoy.salt.size() == 25);
    EXPECT_EQ(one.scram_salt(256, "bob", "c"), hash.scram[0]);
}

TEST(Password, TwoHashesOfOnePasswordDiffer) {
    const auto a = hash_password("p"), b = hash_password("p");
    ASSERT_TRUE(a && b);
    EXPECT_NE(describe(*a), describe(*b));
    EXPECT_TRUE(matches(*a, "p") && matches(*b, "p"));
    EXPECT_FALSE(hash_password(""));
    EXPECT_FALSE(hash_password(std::string(1025, 'x')));
}

TEST(Password, WhatIsNoHashOrWouldCostTooMuchIsRefused) {
    const std::string tail = kSecret.substr(kSecret.find("$0001"));
    for (const auto& bad :
         {std::string(), std::string("secret"), "scrypt$9$8$1" + tail, "scrypt$20$8$1" + tail,
          "scrypt$10$8$9" + tail, "scrypt$16$1$1" + tail, "sha256$10$8$1" + tail, kSecret + "0",
          kSecret + "$", kSecret.substr(0, kSecret.size() - 1) + "g"})
        EXPECT_FALSE(parse_password_hash(bad)) << bad;
}

TEST(Password, OnlyTheRightPasswordOfTheUserIsRight) {
    World world;
    Users users({{"bob", cheap(kSecret)}});
    world.run([&](port::Shard& shard) -> port::Task<void> {
        EXPECT_EQ(co_await ask(users, shard, "bob", "wrong"), Verdict::Wrong);
        EXPECT_EQ(co_await ask(users, shard, "eve", "secret"), Verdict::Wrong);
        EXPECT_EQ(co_await ask(users, shard, "bob", ""), Verdict::Wrong);
        for (int i = 0; i < 3; ++i)
            EXPECT_EQ(co_await ask(users, shard, "bob", "secret"), Verdict::Right);
        EXPECT_EQ(co_await ask(users, shard, "bob", "wrong"), Verdict::Wrong);
        users.replace({{"eve", cheap(kSecret)}});
        EXPECT_EQ(co_await ask(users, shard, "bob", "secret"), Verdict::Wrong)
            << "what was remembered went with its user";
        EXPECT_EQ(co_await ask(users, shard, "eve", "secret"), Verdict::Right);
    });
}

TEST(Password, WhoWasRightIsRememberedOverATableWithTheSameHash) {
    World world;
    Users users({{"bob", cheap(kSecret)}, {"eve", cheap(kSecret)}});
    world.run([&](port::Shard& shard) -> port::Task<void> {
        EXPECT_EQ(co_await ask(users, shard, "bob", "secret"), Verdict::Right);
        EXPECT_EQ(co_await ask(users, shard, "eve", "secret"), Verdict::Right);
        const auto other = hash_password("other");
        EXPECT_TRUE(other);
        users.replace({{"bob", cheap(kSecret)}, {"eve", *other}});
        for (size_t i = 0; i < 100; ++i)
            users.check(shard, {std::to_string(i), nullptr}, "eve", std::to_string(i),
                        [](Verdict) {});
        const auto bob = std::make_shared<std::optional<Verdict>>();
        const auto eve = std::make_shared<std::optional<Verdict>>();
        users.check(shard, {}, "bob", "secret", [bob](Verdict v) { *bob = v; });
        EXPECT_EQ(*bob, Verdict::Right);
        users.check(shard, {}, "eve", "secret", [eve](Verdict v) { *eve = v; });
        EXPECT_FALSE(*eve) << "it has another password now";
    });
}

TEST(Password, AFloodOfOneHostDoesNotHoldUpAnother) {
    World world;
    Users users({{"bob", cheap(kSecret)}});
    world.run([&](port::Shard& shard) -> port::Task<void> {
        const auto gone = std::make_shared<std::atomic<bool>>(false);
        const auto answered = std::make_shared<size_t>(0);
        for (size_t i = 0; i < 5000; ++i)
            users.check(shard, {"flood", gone}, "bob", std::to_string(i),
                        [answered](Verdict) { ++*answered; });
        EXPECT_EQ(co_await ask(users, shard, "bob", "secret"), Verdict::Right);
        EXPECT_LT(*answered, 5000u);
        *gone = true;
    });
}

TEST(Password, ARememberedPasswordCannotBeGuessedWithoutWaiting) {
    World world;
    PasswordHash slow = cheap(kSecret);
    slow.log_n = 15;
    Users users({{"bob", cheap(kSecret)}, {"slow", slow}});
    world.run([&](port::Shard& shard) -> port::Task<void> {
        EXPECT_EQ(co_await ask(users, shard, "bob", "secret"), Verdict::Right);
        const auto gone = std::make_shared<std::atomic<bool>>(false);
        for (int i = 0; i < 1000; ++i)
            users.check(shard, {"guesser", gone}, "slow", std::to_string(i), [](Verdict) {});
        const auto is_right_at_once = [&](const char* host, const char* password) {
            const auto verdict = std::make_shared<std::optional<Verdict>>();
            users.check(shard, {host, gone}, "bob", password,
                        [verdict](Verdict v) { *verdict = v; });
            return *verdict == Verdict::Right;
        };
        EXPECT_TRUE(is_right_at_once("guesser", "secret"));
        EXPECT_FALSE(is_right_at_once("guesser", "guess"));
        EXPECT_FALSE(is_right_at_once("guesser", "secret")) << "the miss is not paid for yet";
        EXPECT_TRUE(is_right_at_once("other", "secret"));
        *gone = true;
    });
}

// The hashes are of "secret". Python's hashlib has made them, with the salt "salt".
TEST(Password, TheHashesOfRabbitMqAndMosquittoMatchTheirPassword) {
    for (const std::string text :
         {"rabbitmq-sha256$c2FsdL7ekDhtRQzqi3e4IviIcGXk5avxMsL53M/Mf71Mul41",
          "rabbitmq-sha512$c2FsdJkBhH/4x2vV+0c7e9Lk9N3REDMqUqiI/WnesnZh"
          "OIXd84LlzxIQ7Q3s24AQrjmUMxqeBjnDyn6eixEN1Ql4znY=",
          "rabbitmq-md5$c2FsdNQqD3Qv/Bvk4cwIRcJCnJc=",
          "$6$c2FsdA==$E491yrR9AdCoE7rbOPYS3EZgSuZpVE65AD9xko08s6floNes"
          "Y/Zpe9zMVvLix4S2FiQSJ99RIkNvhHomNO9uLw==",
          "$7$101$c2FsdA==$+Rk19gJDcBd4iALAuy1yB7a9T5PmO5bZ0GLQdat9KoQ0"
          "AA3WrAt+Ch43uin85idHjrJ2uBVamzwLib1Cv5TsSQ=="}) {
        const PasswordHash hash = parse_stored_hash(text).value();
        EXPECT_EQ(describe(hash), text);
        EXPECT_TRUE(matches(hash, "secret")) << text;
        EXPECT_FALSE(matches(hash, "Secret") || matches(hash, std::string("secret\0", 7))) << text;
        EXPECT_FALSE(parse_password_hash(text)) << "the settings file needs scrypt";
        for (size_t size = 0; size < text.size(); ++size)
            EXPECT_FALSE(parse_stored_hash(text.substr(0, size))) << text.substr(0, size);
    }
    // NOLINTEND(bugprone-suspicious-missing-comma)
}

TEST(Password, CallsOfAPoolShareOneComputationEvenIfTheFirstIsGone) {
    World world;
    Users users({{"bob", cheap(kSecret)}});
    world.run([&](port::Shard& shard) -> port::Task<void> {
        std::map<Verdict, size_t> verdicts;
        size_t answered = 0;
        port::Signal changed(shard);
        const auto count = [&](Verdict v) {
            ++verdicts[v];
            ++answered;
            changed.notify();
        };
        const auto gone = std::make_shared<std::atomic<bool>>(true);
        users.check(shard, {"pool", gone}, "bob", "secret", [](Verdict) {});
        for (size_t i = 0; i < 100; ++i) {
            users.check(shard, {"pool", nullptr}, "bob", "secret", count);
            users.check(shard, {"pool", nullptr}, "bob", "wrong", count);
            users.check(shard, {"pool", nullptr}, "eve", "secret", count);
        }
        while (answered < 300)
            co_await changed.wait();
        EXPECT_EQ(verdicts[Verdict::Right], 100u);
        EXPECT_EQ(verdicts[Verdict::Wrong], 200u);
    });
}

TEST(Password, NobodyPaysForWhoIsGone) {
    World world;
    Users users({{"bob", cheap(kSecret)}});
    world.run([&](port::Shard& shard) -> port::Task<void> {
        const auto gone = std::make_shared<std::atomic<bool>>(true);
        port::OneShot<Verdict> verdict(shard);
        users.check(shard, {"a", gone}, "bob", "secret", [&](Verdict v) { verdict.set(v); });
        EXPECT_EQ(co_await verdict, Verdict::Busy) << "it was computed for nobody";
    });
}

TEST(Password, WhoIsNoUserCostsAsMuchAsTheCostliestUser) {
    PasswordHash wide = cheap(kSecret);
    wide.r = 16;
    const auto nobody = Users({{"bob", cheap(kSecret)}, {"eve", wide}}).nobody();
    EXPECT_EQ(nobody.log_n, 10u);
    EXPECT_EQ(nobody.r, 16u);
    EXPECT_NE(nobody.key, wide.key);
    EXPECT_EQ(Users(Users::Table()).nobody().log_n, 14u);
}

TEST(Password, AFleetBehindOneAddressIsNotRefused) {
    constexpr size_t kDevices = 300;
    World world;
    Users::Table table;
    const PasswordHash hash = hash_password_quickly("secret").value();
    for (size_t i = 0; i < kDevices; ++i)
        table[std::to_string(i)] = hash;
    Users users(table);
    world.run([&](port::Shard& shard) -> port::Task<void> {
        size_t answered = 0, right = 0;
        port::Signal changed(shard);
        for (size_t i = 0; i < kDevices; ++i)
            users.check(shard, {"balancer", nullptr}, std::to_string(i), "secret", [&](Verdict v) {
                right += v == Verdict::Right;
                ++answered;
                changed.notify();
            });
        while (answered < kDevices)
            co_await changed.wait();
        EXPECT_EQ(right, kDevices);
    });
}

}  // namespace
}  // namespace asterias::runtime::password_test
