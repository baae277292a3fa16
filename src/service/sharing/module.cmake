module(WARM
       DEPS base wire wire/json port core/peer core/dht core/swarm service/agent
       TEST_DEPS runtime/sim)
