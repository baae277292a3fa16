#include <gtest/gtest.h>

#include "core/store/evaluation.h"
#include "service/execute/execute.h"
#include "wire/errors/kinds.h"

namespace asterias::errors {
namespace {

std::string_view name_in(std::string_view error) {
    const limits::Limit* limit = limit_in(error);
    return limit ? limit->name : "";
}

TEST(LimitInError, IsTheFirstLimitThatTheErrorNames) {
    EXPECT_EQ(name_in(kv::kTooManyKeys), "keys-max");
    EXPECT_EQ(name_in(execute::kBusyLeader), "replica-queue-max");
    EXPECT_EQ(name_in("ERR value is longer than value-bytes-max (1024)"), "value-bytes-max");
    EXPECT_EQ(name_in("ERR 'a' is the leader's, or '-' (topics-max)"), "topics-max");
    EXPECT_EQ(name_in("etcdserver: request is too large"), "etcd-request-bytes-max");
}

TEST(LimitInError, IsNotTakenFromTheTextOfAClient) {
    EXPECT_EQ(name_in("ERR unknown command 'x', with args beginning with: '(keys-max)' "), "");
    EXPECT_EQ(name_in("ERR unknown command 'x' (maxclients)', with args beginning with: "), "");
    EXPECT_EQ(name_in("ERR no key 'it's (keys-max)'"), "");
    EXPECT_EQ(name_in("ERR user_script:1: (keys-max) script: 0f, on @user_script:1."), "");
    EXPECT_EQ(name_in("ERR keys-max"), "");
    EXPECT_EQ(name_in("ERR too much (my-own-max)"), "");
}

TEST(LimitInError, AMissingThingIsNoRefusal) {
    EXPECT_EQ(name_in("NOTFOUND only the last 256 are kept (job-ended-max)"), "");
}

}  // namespace
}  // namespace asterias::errors
