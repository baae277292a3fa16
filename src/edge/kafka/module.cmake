module(COLD cluster coordinator/descriptions coordinator/group_settings coordinator/inspection
            coordinator/membership coordinator/consumers coordinator/offsets_topic options
            rights/acls rights/changes rights/credentials rights/login
       DEPS base wire wire/admin wire/errors port core/store core/feed core/users facet/topic
            facet/consumer facet/rights proto/resp proto/kafka proto/records proto/regex
            service/execute service/feed edge/shared edge/topic
       TEST_DEPS runtime/sim)
