module(DEPS base wire wire/json core/store core/collection core/recovery proto/resp proto/amqp
            proto/regex facet/parse
       TEST_DEPS facet/all)
