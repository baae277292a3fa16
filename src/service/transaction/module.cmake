module(DEPS base wire port core/store core/catalogue core/transaction facet/across service/execute
            service/router)
