module(DEPS base wire wire/errors wire/json core/store core/collection
       TEST_DEPS facet/all facet/chunk)
