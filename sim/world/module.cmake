module(DEPS base wire port core/raft core/store core/catalogue proto/resp runtime/sim
            engine/mem service/rpc service/replica service/node/identity service/node/shard
            service/cluster service/node edge/resp sim/check sim/scenario)
