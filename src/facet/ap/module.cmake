module(DEPS base wire core/store core/collection core/dynamo facet/parse
       TEST_DEPS facet/all proto/resp)
