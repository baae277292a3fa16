module(DEPS base wire wire/errors port core/dial core/store core/catalogue core/transaction
            facet/across facet/script service/execute service/pubsub service/questions
            service/router)
