module(COLD DEPS base wire wire/errors wire/json port core/store core/users facet/definitions
            facet/management facet/queue facet/rights proto/amqp proto/http proto/regex proto/resp
            service/execute service/feed edge/shared edge/http)
