module(COLD cluster coordinator/descriptions coordinator/inspection coordinator/membership
            coordinator/groups coordinator/offsets_topic handlers options rights/login rights/users
       DEPS base wire wire/admin wire/errors port core/store core/feed core/users facet/topic
            facet/consumer facet/rights proto/resp proto/kafka proto/records proto/regex
            service/execute service/feed edge/shared edge/topic
       TEST_DEPS runtime/sim)
