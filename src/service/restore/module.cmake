module(WARM
       DEPS base port core/store core/catalogue core/transaction core/stream core/backup
            core/restore core/trust facet/ap
       TEST_DEPS core/session engine/mem)
