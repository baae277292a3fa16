module(COLD commands first_shard login openapi pages
       DEPS base wire/errors wire/json wire/admin port core/dial core/store proto/resp proto/http
            proto/trace service/execute edge/shared facet/all facet/parse core/feed service/feed
            core/users facet/rights facet/names facet/queue facet/topic_commands
       TEST_DEPS runtime/sim)
embed_files(asterias_edge_http edge/http/openapi.h edge_http::openapi_outlines
            src/edge/*/openapi.txt)
