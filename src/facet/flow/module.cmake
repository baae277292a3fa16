module(COLD
       DEPS base wire wire/errors wire/json core/store core/collection proto/resp proto/http
            proto/trace facet/parse facet/names
       TEST_DEPS facet/all)
