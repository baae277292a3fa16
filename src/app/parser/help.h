// app/parser/help.h: how a user finds a command: the overview, other spellings, and the answer to a
// command line that has a mistake. Threading: one thread.
#pragma once

#include <string>
#include <vector>

namespace CLI {
class App;
class ParseError;
}  // namespace CLI

namespace asterias::app {

inline constexpr const char* kWhatItIs =
    "Asterias keeps keys, queues, topics and files on a cluster, and runs jobs.\n"
    "It serves the clients of Redis, RabbitMQ, Kafka, MQTT, etcd, S3 and PostgreSQL.";

// The text of asterias --help.
std::string overview();
std::string exit_codes_text();
// Turns `Queues ls` into `queue list`. Arguments and options stay as they are.
std::vector<std::string> with_declared_names(const CLI::App& app, std::vector<std::string> words);
// Prints the help, the version, or what is wrong with `words`. Returns the exit code.
int answer_unparsed(const CLI::App& app, const CLI::ParseError& error,
                    const std::vector<std::string>& words);

}  // namespace asterias::app
