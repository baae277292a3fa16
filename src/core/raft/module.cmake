module(DEPS base wire TEST_DEPS test_support)
