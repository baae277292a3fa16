module(COLD reinstating
       DEPS base wire wire/errors wire/json core/store core/collection proto/http proto/policy
            facet/chunk
       TEST_DEPS facet/all)
