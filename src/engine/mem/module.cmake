module(DEPS base port TEST_DEPS engine/conformance)
