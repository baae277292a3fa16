module(DEPS base wire/errors wire/json wire/admin port core/dial core/store proto/resp proto/http
            service/execute edge/shared facet/topic_commands core/feed service/feed core/users
            facet/rights
       TEST_DEPS runtime/sim)
embed_text(asterias_edge_http src/edge/http/openapi.json edge/http/openapi.h
           edge_http::openapi_template)
