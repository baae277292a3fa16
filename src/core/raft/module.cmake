# The tests run whole clusters in their own code, which takes twenty times as long unoptimised.
module(DEPS base wire TEST_DEPS test_support WARM_TESTS)
