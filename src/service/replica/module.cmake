module(DEPS base wire port core/dial core/raft core/store facet/types core/session core/catalogue
            core/feed core/recovery core/transaction facet/all facet/queue facet/script journal
            service/execute service/forward
       TEST_DEPS runtime/sim engine/mem)
