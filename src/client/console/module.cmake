module(COLD DEPS base wire/json HEAVY fmt::fmt spdlog::spdlog Threads::Threads)
target_compile_definitions(asterias_client_console PRIVATE ASTERIAS_VERSION="${PROJECT_VERSION}")
