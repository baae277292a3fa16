module(DEPS base port core/dial core/raft core/store core/catalogue facet/script service/execute
            service/forward wire/errors
       TEST_DEPS runtime/sim)
