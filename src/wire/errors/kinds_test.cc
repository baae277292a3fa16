#include "wire/errors/kinds.h"

#include <string>

#include <gtest/gtest.h>

#include "core/store/evaluation.h"
#include "core/store/well_formed.h"
#include "facet/file/calls.h"
#include "facet/topic/calls.h"
#include "service/execute/execute.h"

namespace asterias::errors {
namespace {

TEST(ErrorKinds, TheGeneralKindFollowsFromTheWholeFirstWord) {
    EXPECT_EQ(classify(execute::kUnknown), Unknown);
    EXPECT_EQ(classify(execute::kClusterDown), ClusterDown);
    EXPECT_EQ(classify("NOPERM"), NoPerm);
    EXPECT_EQ(classify("BUSYKEY Target key name already exists."), BusyKey);
    for (const char* text : {"", " ERR x", "UNKNOWN_USER x", "tryagain x", "BUSYGROUP x"})
        EXPECT_EQ(classify(text), Other) << text;
}

TEST(ErrorKinds, ASuccessfulReplyHasNoKindWhateverItsText) {
    EXPECT_EQ(classify(kv::Reply::bulk(Bytes::copy(execute::kDiskFull)), {DiskFull}), None);
    EXPECT_EQ(classify(kv::Reply::error(execute::kDiskFull), {DiskFull}), DiskFull);
}

TEST(ErrorKinds, ACallerReceivesOnlyTheSpecificKindsThatItAsksFor) {
    EXPECT_EQ(classify(execute::kDiskFull), TryAgain);
    EXPECT_EQ(classify(execute::kDiskFull, {Overloaded}), TryAgain);
    EXPECT_TRUE(is_passing(execute::kDiskFull));
    EXPECT_EQ(classify(kv::kReplyTooLong, {ReplyTooLarge, OverLimit}), ReplyTooLarge);
    EXPECT_EQ(classify(kv::kReplyTooLong, {OverLimit, ReplyTooLarge}), OverLimit);
}

TEST(ErrorKinds, AWriteInDoubtStaysInDoubtWhenItQuotesARefusal) {
    const std::string error = "UNKNOWN some keys were written: " + std::string(execute::kDiskFull);
    EXPECT_EQ(classify(error, {DiskFull}), Unknown);
    EXPECT_FALSE(is_passing(error));
}

TEST(ErrorKinds, APhraseCountsOnlyInItsPlace) {
    EXPECT_FALSE(is("ERR MOVED to another keyspace", Moved));
    EXPECT_FALSE(is("ERR there is no such keyspace", NoKey));
    EXPECT_FALSE(is(execute::kBusy, OverLimit));
}

TEST(ErrorKinds, ALimitIsKnownByItsNameUnlessThatIsQuoted) {
    EXPECT_TRUE(is("ERR any words (topics-max), and advice", TooManyTopics));
    EXPECT_TRUE(is("ERR any words (topics-max), and advice", OverLimit));
    EXPECT_FALSE(is("ERR the name '(topics-max)' is taken", TooManyTopics, OverLimit));
    EXPECT_FALSE(is("the program 'cannot run' has no such option", JobRefused));
}

kv::Reply forwarded(const kv::Reply& reply) {
    wire::Writer out;
    kv::encode_with_kinds(out, reply);
    wire::Reader in(out.take());
    kv::Reply received = kv::decode_reply(in);
    EXPECT_TRUE(in.ok() && in.at_end());
    return received;
}

TEST(ErrorKinds, ARewordedErrorKeepsItsKindBetweenNodes) {
    const kv::Reply full = kv::Reply::error(Text{"TRYAGAIN no room is left", DiskFull});
    EXPECT_TRUE(is(forwarded(full), DiskFull));
    EXPECT_TRUE(is(forwarded(kv::Reply::array(full)).items.at(0), DiskFull));
    EXPECT_EQ(classify(forwarded(full), {Overloaded}), TryAgain);
    EXPECT_TRUE(is(kv::Reply::error(Text{"ERR too many", TooManyTopics}), OverLimit));
}

TEST(ErrorKinds, AQuotedNameDoesNotForgeAKind) {
    const Text error{"ERR the name 'upgrade finalize' is taken", Plain};
    EXPECT_EQ(classify(forwarded(kv::Reply::error(error)), {NotFinalized}), Err);
    EXPECT_EQ(classify(kv::internal_error("upgrade finalize"), {NotFinalized, Internal}), Internal);
}

TEST(ErrorKinds, AStoredErrorGetsTheSameKindFromItsPhrase) {
    for (const Text error :
         {execute::kDiskFull, execute::kMoved, execute::kMovedForGood, kv::kLeavesGroup,
          kv::kNotReleased, kv::kReplyTooLong, kv::kEffectsTooLong, kv::kTooManyKeys}) {
        wire::Writer out;
        kv::encode(out, kv::Reply::error(error));
        wire::Reader in(out.take());
        const kv::Reply stored = kv::decode_reply(in);
        EXPECT_EQ(stored.error_kind, None);
        EXPECT_EQ(stored, kv::Reply::error(error));
        EXPECT_TRUE(is(stored, error.kind)) << error;
    }
}

TEST(ErrorKinds, TheNumbersOfSpecificKindsAreFixed) {
    EXPECT_EQ(static_cast<int>(DiskFull), 129);
    EXPECT_EQ(static_cast<int>(QuotedCoordination), 155);
}

TEST(ErrorKinds, AFrameCannotNameAGeneralKind) {
    wire::Reader in(Bytes::literal("\x15\x02\x07UNKNOWN"));
    kv::decode_reply(in);
    EXPECT_FALSE(in.ok());
}

TEST(ErrorKinds, ClientsRepeatNoCommandAfterABareCodeWord) {
    EXPECT_TRUE(is_repeated_by_clients(execute::kTryAgain));
    EXPECT_FALSE(is_repeated_by_clients("TRYAGAIN"));
    EXPECT_FALSE(is_repeated_by_clients(execute::kUnknown));
}

TEST(ErrorKinds, TheErrorsThatNodesProduceHaveTheirSpecificKinds) {
    EXPECT_TRUE(is(kv::Reply::error(execute::kBusy), Overloaded));
    EXPECT_TRUE(is_passing(execute::kBusyScript));
    EXPECT_TRUE(is(kv::Reply::error(execute::kBusyMemory), Overloaded));
    EXPECT_TRUE(is(kv::Reply::error(execute::kBusyLeader), Overloaded));
    EXPECT_TRUE(is(kv::Reply::error(execute::kTryAgain), LeaderChanged));
    EXPECT_FALSE(is(execute::kOverdue, Overloaded, LeaderChanged, DiskFull));
    EXPECT_TRUE(is(execute::kMoved, Moved));
    EXPECT_TRUE(is(execute::kMovedForGood, Moved));
    EXPECT_TRUE(is(kv::kInternalError, Internal));
    EXPECT_TRUE(is(kv::kNotReleased, NotFinalized));
    EXPECT_TRUE(is("ERR " + std::string(topic::describe(topic::Refusal::TooLarge)), ValueTooLarge));
    EXPECT_TRUE(is(file::failure_of(file::Refusal::NoBucket).sentence(), NoBucket));
    EXPECT_TRUE(is(file::failure_of(file::Refusal::NoObject).sentence(), NoFile));
}

}  // namespace
}  // namespace asterias::errors
