module(DEPS base wire TEST_DEPS test_support)
# These tests run whole clusters in their own code, which takes twenty times as long unoptimised.
if(TARGET test_core_raft)
  set_target_properties(test_core_raft PROPERTIES DISABLE_PRECOMPILE_HEADERS ON)
  target_compile_options(test_core_raft PRIVATE -O1)
endif()
