module(DEPS base wire wire/json core/store core/collection
       TEST_DEPS facet/all facet/chunk)
