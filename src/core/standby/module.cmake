module(WARM
       DEPS base wire core/dial core/store core/catalogue core/placement core/recovery core/stream
            core/transaction
       TEST_DEPS core/session)
