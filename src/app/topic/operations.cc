#include "app/topic/operations.h"

namespace asterias::app {
namespace {

// clang-format off
constexpr PortOperation kTopicOperations[] = {
    {"topic.create", "Create a topic",
     "Example: asterias topic create orders --partitions 6 --retention 30d\n"
     "Example: asterias topic create changes --from-keyspace shop"},
    {"topic.append", "Add a record, or one for each line of standard input",
     "Example: asterias topic append orders 'paid 7' --key customer-3\n"
     "Example: asterias topic append visits --lines < access.log"},
    {"topic.read", "Print records; exit code 4 if there is none",
     "Each line has the partition, the offset, the key and the value of a record.\n"
     "Example: asterias topic read orders --last 10\n"
     "Example: asterias topic read orders --since 1h --values\n"
     "Example: asterias topic read orders --group mailer --follow"},
    {"topic.list", "List the topics with their size", "Example: asterias topic list --rates"},
    {"topic.describe", "Show the settings and the partitions of a topic",
     "Example: asterias topic describe orders --rates"},
    {"topic.groups", "Show the consumer groups of a topic with their lag",
     "Example: asterias topic groups orders\n"
     "Example: asterias topic groups orders --group mailer"},
    {"topic.reset", "Move the offsets of a consumer group that has no members",
     "Example: asterias topic reset orders mailer --to earliest\n"
     "Example: asterias topic reset orders mailer --since 2h"},
    {"topic.forget", "Delete the offsets that a consumer group has for a topic",
     "Example: asterias topic forget orders mailer"},
    {"topic.alter", "Add partitions to a topic, or change its settings",
     "With more partitions, a key may go to another partition than before.\n"
     "Example: asterias topic alter orders --retention-bytes 10GiB"},
    {"topic.trim", "Delete the records before a position",
     "Example: asterias topic trim orders --to latest"},
    {"topic.delete", "Delete a topic with its records", "Example: asterias topic delete orders"},
};

using Given = PortArgument::Kind;
constexpr std::string_view kSetters = " topic.create topic.alter ", kAppend = " topic.append ";
constexpr std::string_view kRead = " topic.read ", kPlacers = " topic.read topic.reset topic.trim ";

// The keyword of a setting has its name.
constexpr PortArgument kTopicArguments[] = {
    {" topic.create topic.append topic.read topic.describe topic.groups topic.reset topic.forget"
     " topic.alter topic.trim topic.delete ", "name", Given::Text, "", "Name of the topic"},
    {" topic.reset topic.forget ", "group", Given::Text, "", "Name of the consumer group"},
    {kAppend, "value", Given::Body, "", "The value; by default, standard input"},
    {kAppend, "--key", Given::Text, "KEY", "Key of the record, which chooses its partition"},
    {kAppend, "--header", Given::Texts, "HEADER", "Header as NAME=VALUE (repeatable)"},
    {kAppend, "--lines", Given::Switch, "", "Add each line of standard input as a record"},
    {kAppend, "--tombstone", Given::Switch, "TOMBSTONE",
     "Add a record without a value, which deletes its key in a compacted topic"},
    {" topic.append topic.read topic.reset topic.trim ", "--partition", Given::Number, "PARTITION",
     "Use only this partition; the first is 0"},
    {kRead, "--from", Given::Text, "",
     "Position: earliest (the default), latest, an offset, or a cursor such as 0:12,1:40"},
    {" topic.reset topic.trim ", "--to", Given::Text, "",
     "Position: earliest, latest, an offset, or a cursor such as 0:12,1:40"},
    {kPlacers, "--since", Given::Time, "", "Position as a time before now, such as 15min"},
    {kPlacers, "--last", Given::Number, "",
     "Position as a number of records before the end of each partition"},
    {kRead, "--group", Given::Text, "GROUP",
     "Begin at the offsets of this consumer group, and commit what was printed"},
    {kRead, "--count", Given::Number, "", "Maximum number of records to print; by default, all"},
    {kRead, "--wait", Given::Time, "", "Time to wait for the first record, such as 30s"},
    {kRead, "--follow", Given::Switch, "", "Continue to print new records"},
    {kRead, "--values", Given::Switch, "", "Print only the bytes of each value, and a newline"},
    {kRead, "--uncommitted", Given::Switch, "UNCOMMITTED",
     "Also print the records of open and aborted transactions"},
    {kSetters, "--partitions", Given::Number, "PARTITIONS", "Number of partitions; by default, 1"},
    {kSetters, "--retention", Given::Text, "retention.ms",
     "Time for which a record is kept, or -1 for no limit; by default, 7d"},
    {kSetters, "--retention-bytes", Given::Text, "retention.bytes",
     "Size that each partition keeps, such as 10GiB, or -1 for no limit"},
    {kSetters, "--compact", Given::Switch, "cleanup.policy",
     "Keep the last record of each key, and delete nothing by age or size"},
    {kSetters, "--set", Given::Texts, "SET", "Kafka setting as NAME=VALUE (repeatable)"},
    {" topic.alter ", "--unset", Given::Texts, "UNSET", "Reset this setting to its default"},
    {" topic.create ", "--from-keyspace", Given::Text, "KEYSPACE",
     "Append each change of this keyspace to the topic; the keyspace needs a history"},
    {" topic.list ", "--prefix", Given::Text, "PREFIX", "List only the names with this prefix"},
    {" topic.list topic.describe ", "--rates", Given::Switch, "",
     "Measure the records per second, which takes a second"},
    {" topic.groups ", "--group", Given::Text, "GROUP", "Show only this group, with each partition"},
};
// clang-format on

}  // namespace

std::span<const PortArgument> topic_arguments() { return kTopicArguments; }

void declare_topic(cli::Command& command) {
    command.suggested_for = {"kafka"};
    for (const PortOperation& operation : kTopicOperations)
        add_port_operation(command, operation, kTopicArguments, run_topic);
}

}  // namespace asterias::app
