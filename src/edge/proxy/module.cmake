module(DEPS base wire wire/json wire/admin port core/balance core/store core/users
            proto/caching proto/grpc proto/http proto/http2 proto/resp
            facet/lua facet/names facet/rights facet/route service/execute service/names
            edge/shared edge/names edge/certificate
       TEST_DEPS runtime/sim)
