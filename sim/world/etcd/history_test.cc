#include "sim/world/etcd/history.h"

#include <gtest/gtest.h>

namespace asterias::sim {
namespace {

// A put with a lease, a transaction that fails, and the end of the lease.
EtcdHistory honest_history() {
    const EtcdEntry put{"a", 2, 2, 1, "v1", 7}, deletion{"a", 3};
    const auto answered = EtcdRequest::Fate::Answered;
    EtcdHistory history;
    history.log = {{2, {{put}, seconds(1)}}, {3, {{deletion}, seconds(5)}}};
    history.requests = {{.put = "a",
                         .value = "v1",
                         .lease = 7,
                         .known = 1,
                         .fate = answered,
                         .succeeded = true,
                         .revision = 2,
                         .found = {put}},
                        {.put = "b",
                         .value = "v2",
                         .guarded = "a",
                         .known = 2,
                         .fate = answered,
                         .revision = 2,
                         .found = {put}}};
    history.watches = {{"", 1, 3, {put, deletion}}, {"b", 1, 3}};
    history.leases[7].lasts_until = seconds(3);
    return history;
}

std::string breach_after(void (*spoil)(EtcdHistory&)) {
    EtcdHistory history = honest_history();
    spoil(history);
    return judge(history).value_or("none");
}

TEST(EtcdHistoryJudge, EachKindOfWrongAnswerIsNamed) {
    EXPECT_EQ(breach_after([](EtcdHistory&) {}), "none");
    EXPECT_EQ(breach_after([](EtcdHistory& h) { h.watches[0].events.pop_back(); }),
              "a watch from revision 1 receives nothing in place of a of revision 3");
    EXPECT_EQ(breach_after([](EtcdHistory& h) { h.log[5] = h.log[3]; }),
              "no watch has received revision 4");
    EXPECT_EQ(breach_after([](EtcdHistory& h) { h.requests[0].fate = EtcdRequest::Fate::Refused; }),
              "revision 2 is the refused put of v1");
    EXPECT_EQ(breach_after([](EtcdHistory& h) {
                  h.requests[0].guarded = "a";
                  h.requests[0].guard = 1;
              }),
              "revision 2 is a transaction whose comparison fails");
    EXPECT_EQ(breach_after([](EtcdHistory& h) { h.leases[7].lasts_until = seconds(6); }),
              "revision 3 ends lease 7 before its time");
    EXPECT_EQ(breach_after([](EtcdHistory& h) { h.requests[1].known = 3; }),
              "the put of v2 at revision 2 is stale: revision 3 was known");
    EXPECT_EQ(breach_after([](EtcdHistory& h) { h.requests[1].guard = 2; }),
              "the put of v2 at revision 2 fails although its comparison holds");
    EXPECT_EQ(breach_after([](EtcdHistory& h) { h.requests[1].found.clear(); }),
              "the put of v2 at revision 2 finds other keys than the store had");
}

}  // namespace
}  // namespace asterias::sim
