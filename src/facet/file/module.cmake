module(DEPS base wire wire/errors wire/json core/store core/collection proto/http
       TEST_DEPS facet/all facet/chunk)
