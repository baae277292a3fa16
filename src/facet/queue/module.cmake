module(DEPS base wire wire/json core/store core/collection core/recovery proto/resp proto/amqp
            facet/parse
       TEST_DEPS facet/all)
