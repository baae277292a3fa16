module(COLD DEPS base HEAVY fmt::fmt spdlog::spdlog Threads::Threads)
