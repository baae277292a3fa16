module(DEPS base wire port core/store core/catalogue core/dial core/dynamo facet/ap service/execute
            service/router)
