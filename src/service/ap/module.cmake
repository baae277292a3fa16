module(DEPS base wire wire/errors port core/store core/catalogue core/dial core/dynamo facet/ap
            service/execute service/router)
