module(COLD absent browser/form buckets lifecycle locks notifications rights/acls rights/policies
            tags versions
       DEPS base wire/json port core/users facet/file facet/queue facet/rights facet/topic
            proto/http proto/policy proto/resp proto/s3 edge/shared edge/file edge/web edge/webhdfs
            edge/http facet/file_commands
       TEST_DEPS runtime/sim facet/all facet/chunk)
