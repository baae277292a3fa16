#include "app/topic/operations.h"

#include "facet/topic_commands/requests.h"

namespace asterias::app {
namespace {

using resp::CommandId;

// clang-format off
constexpr PortOperation kTopicOperations[] = {
    {CommandId::TopicCreate, "Create a topic",
     "Example: asterias topic create orders --partitions 6 --retention 30d\n"
     "Example: asterias topic create changes --from-keyspace shop"},
    {CommandId::TopicAppend, "Add a record, or one for each line of standard input",
     "Example: asterias topic append orders 'paid 7' --key customer-3\n"
     "Example: asterias topic append visits --lines < access.log"},
    {CommandId::TopicRead, "Print records; exit code 4 if there is none",
     "Each line has the partition, the offset, the key and the value of a record.\n"
     "With --group, the offsets of the printed records are committed.\n"
     "Example: asterias topic read orders --last 10\n"
     "Example: asterias topic read orders --since 1h --values\n"
     "Example: asterias topic read orders --group mailer --follow"},
    {CommandId::TopicList, "List the topics with their size", "Example: asterias topic list --rates"},
    {CommandId::TopicInfo, "Show the settings and the partitions of a topic",
     "Example: asterias topic describe orders --rates"},
    {CommandId::TopicGroups, "Show the consumer groups of a topic with their lag",
     "Example: asterias topic groups orders\n"
     "Example: asterias topic groups orders --group mailer"},
    {CommandId::TopicReset, "Move the offsets of a consumer group that has no members",
     "Example: asterias topic reset orders mailer --to earliest\n"
     "Example: asterias topic reset orders mailer --since 2h"},
    {CommandId::TopicForget, "Delete the offsets that a consumer group has for a topic",
     "Example: asterias topic forget orders mailer"},
    {CommandId::TopicAlter, "Add partitions to a topic, or change its settings",
     "With more partitions, a key may go to another partition than before.\n"
     "Example: asterias topic alter orders --retention-bytes 10GiB"},
    {CommandId::TopicTrim, "Delete the records before a position",
     "Example: asterias topic trim orders --to latest"},
    {CommandId::TopicDelete, "Delete a topic with its records", "Example: asterias topic delete orders"},
};

using enum grammar::Kind;
constexpr CommandId kRead = CommandId::TopicRead, kReset = CommandId::TopicReset, kTrim = CommandId::TopicTrim;
constexpr CommandId kCreate = CommandId::TopicCreate, kAlter = CommandId::TopicAlter;

constexpr LocalOption kLocalOptions[] = {
    {{CommandId::TopicAppend}, "--lines", Switch, "Add each line of standard input as a record"},
    {{kReset, kTrim}, "--to", Text, "Position: earliest, latest, an offset, or a cursor such as 0:12,1:40"},
    {{kRead, kReset, kTrim}, "--since", Time, "Position as a time before now, such as 15min"},
    {{kRead, kReset, kTrim}, "--last", Count, "Position as a number of records before the end of each partition"},
    {{kRead}, "--count", Count, "Maximum number of records to print; by default, all"},
    {{kRead}, "-f,--follow", Switch, "Continue to print new records"},
    {{kRead}, "--values", Switch, "Print only the bytes of each value, and a newline"},
    {{kCreate, kAlter}, "--retention", Text, "Time for which a record is kept, or -1 for no limit; by default, 7d"},
    {{kCreate, kAlter}, "--retention-bytes", Text, "Size that each partition keeps, such as 10GiB, or -1 for no limit"},
    {{kCreate, kAlter}, "--compact", Switch, "Keep the last record of each key, and delete nothing by age or size"},
    {{CommandId::TopicList, CommandId::TopicInfo}, "--rates", Switch, "Measure the records per second, which takes a second"},
};
// clang-format on

}  // namespace

void declare_topic(cli::Command& command) {
    command.suggested_for = {"kafka"};
    add_port_operations(
        command, {topic_commands::command_table(), kTopicOperations, kLocalOptions, run_topic});
}

}  // namespace asterias::app
