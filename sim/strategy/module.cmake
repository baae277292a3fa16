module(DEPS base wire port facet/all service/execute service/rpc edge/resp sim/world)
