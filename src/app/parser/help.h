// app/parser/help.h: the overview of the commands, their aliases, the messages for usage errors,
// and the texts that list all commands. Threading: one thread.
#pragma once

#include <string>
#include <vector>

#include "proto/cli/command.h"

namespace asterias::app {

inline constexpr const char* kWhatItIs =
    "Asterias keeps keys, queues, topics and files on a cluster, and runs jobs.\n"
    "It serves the clients of Redis, RabbitMQ, Kafka, MQTT, etcd, S3 and PostgreSQL.";

// Returns the text of asterias --help.
std::string overview(const cli::Command& program);
std::string exit_codes_text();
// Turns `Queues ls` into `queue list`. Arguments and options stay as they are.
cli::Words with_declared_names(const cli::Command& program, cli::Words words);
// Prints the help, the version, or what is wrong with `words`. Returns the exit code.
int answer_unparsed(const cli::Parsed& parsed, const cli::Words& words);

// Returns `root` and all its subcommands, parents first.
std::vector<const cli::Command*> all_of(const cli::Command& root);
bool repeats(const cli::Option& option);
// `shell` is bash, zsh or fish.
std::string completion_of(const cli::Command& root, const std::string& shell);
std::string manual_of(const cli::Command& root, const std::string& version);  // man(7)
std::string json_of(const cli::Command& root);

}  // namespace asterias::app
