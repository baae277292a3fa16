#include "proto/kafka/scram.h"

#include <gtest/gtest.h>

namespace asterias::kafka::scram_test {
namespace {

ScramDialogue challenged(std::string_view first = "n,,n=ann,r=abc") {
    ScramDialogue dialogue = ScramDialogue::begin(first).value();
    EXPECT_EQ(dialogue.challenge("XYZ", "salt", 4096), "r=abcXYZ,s=c2FsdA==,i=4096");
    return dialogue;
}

TEST(Scram, TheSignedTextHasAllThreeMessagesWithTheirExtensions) {
    const ScramDialogue dialogue = challenged("n,a=a=2C=3D,n=a=2C=3D,r=abc,hint=1");
    EXPECT_EQ(dialogue.user(), "a,=");
    const auto claim = dialogue.read_claim("c=biws,r=abcXYZ,x=y,p=cHJvb2Y=").value();
    EXPECT_EQ(claim.signed_text,
              "n=a=2C=3D,r=abc,hint=1,r=abcXYZ,s=c2FsdA==,i=4096,c=biws,r=abcXYZ,x=y");
    EXPECT_EQ(claim.proof, "proof");
}

TEST(Scram, OnlyTheNonceOfThisLoginIsAccepted) {
    EXPECT_TRUE(challenged().read_claim("c=biws,r=abcabcXYZ,p=AAAA")) << "as librdkafka sends it";
    for (const char* last : {"c=biws,r=abc,p=AAAA", "c=biws,r=xabcXYZ,p=AAAA", "c=biws,r=abcXYZ",
                             "c=eSws,r=abcXYZ,p=AAAA", "c=biws,r=abcXYZ,p=!", ""})
        EXPECT_FALSE(challenged().read_claim(last)) << last;
}

TEST(Scram, AFirstMessageThatAsksForMoreIsRefused) {
    for (const char* first :
         {"", "n,,", "n,,n=,r=a", "n,,n=a=b,r=a", "n,,n=a,r=", "n,,m=x,n=a,r=a", "n,a=b,n=a,r=a",
          "p=tls-unique,,n=a,r=a", "n,,n=a,r=a,tokenauth=true"})
        EXPECT_FALSE(ScramDialogue::begin(first)) << first;
}

}  // namespace
}  // namespace asterias::kafka::scram_test
