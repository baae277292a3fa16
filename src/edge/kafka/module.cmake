module(DEPS base wire port core/store core/feed core/users facet/topic facet/consumer proto/resp
            proto/kafka proto/records service/execute service/feed edge/shared)
