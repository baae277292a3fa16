#include "runtime/epoll/cipher/aes_gcm.h"

#include <gtest/gtest.h>

#include "base/ascii.h"

namespace asterias::runtime::aes_gcm_test {
namespace {

constexpr char kDigits[] = "000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f";

std::optional<std::string> opened(std::string_view key, std::string_view context,
                                  std::string_view box) {
    BytesBuilder out;
    if (AesGcm().open(key, context, box, out)) return std::string(out.view());
    EXPECT_TRUE(out.empty());
    return std::nullopt;
}

// Python's cryptography and hmac have computed the box and the ID.
TEST(AesGcm, AgreesWithAnotherImplementation) {
    const std::string box =
        from_hex("7477656c7665206279746573a1d794f10f89e110c8f7f36fa07c9653dae982970a7acece67c0")
            .value();
    EXPECT_EQ(opened(from_hex(kDigits).value(), "context", box), "plain text");
    EXPECT_EQ(parse_master_keys(kDigits).value().at(0).id, "8adc89f941958303");
}

TEST(AesGcm, ABoxOpensOnlyUnchangedAndWithItsKeyAndContext) {
    const AesGcm cipher;
    const std::string key = cipher.random_key();
    for (const std::string plain : {"", "plain text"}) {
        BytesBuilder first, second;
        cipher.seal(key, "here", plain, first);
        cipher.seal(key, "here", plain, second);
        const std::string box(first.view());
        EXPECT_NE(box, second.view()) << "each box has its own nonce";
        EXPECT_EQ(opened(key, "here", box), plain);
        EXPECT_FALSE(opened(key, "there", box));
        EXPECT_FALSE(opened(cipher.random_key(), "here", box));
        for (size_t at = 0; at < box.size(); ++at) {
            std::string changed = box;
            changed[at] ^= 1;
            EXPECT_FALSE(opened(key, "here", changed)) << at;
            EXPECT_FALSE(opened(key, "here", box.substr(0, at))) << at;
        }
    }
}

TEST(AesGcm, AKeyFileKeepsItsOrderAndItsErrorsQuoteNothing) {
    const std::string other(64, 'A');
    const auto keys = parse_master_keys("# new\n " + other + "\r\n\n" + kDigits + "\n").value();
    ASSERT_EQ(keys.size(), 2u);
    EXPECT_EQ(keys[0].secret, std::string(32, '\xaa'));
    EXPECT_EQ(keys[1].id, "8adc89f941958303");
    EXPECT_EQ(parse_master_keys(other + "\n" + other + "AA").error().context,
              "line 2 is not 64 hexadecimal digits");
    EXPECT_FALSE(parse_master_keys("# no key\n"));
}

}  // namespace
}  // namespace asterias::runtime::aes_gcm_test
