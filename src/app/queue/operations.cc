#include "app/queue/operations.h"

namespace asterias::app {
namespace {

// clang-format off
constexpr PortOperation kQueueOperations[] = {
    {"queue.put", "Add a message, and create the queue if it is missing",
     "Example: asterias queue put jobs 'resize 7' --delay 10min\n"
     "Example: asterias queue put jobs < picture.png",
     "Added the message # to %.", "", "id"},
    {"queue.take", "Take messages under a lease; exit code 4 if there is none",
     "Each line has a receipt and a body. A message is delivered again unless it is "
     "acknowledged.\n"
     "Example: asterias queue take jobs --wait 30s --lease 5min\n"
     "Example: asterias queue take jobs --raw --ack > picture.png"},
    {"queue.ack", "Delete messages that were taken",
     "Example: asterias queue ack jobs RECEIPT", "Acknowledged # message(s).", "", "acked"},
    {"queue.nack", "Return a message to its queue, or make it a dead letter",
     "Example: asterias queue nack jobs RECEIPT --delay 1min",
     "The lease has ended.", "", "nacked"},
    {"queue.extend", "Extend the lease of a message",
     "Example: asterias queue extend jobs RECEIPT 5min", "Extended the lease."},
    {"queue.create", "Create a queue, or change the given settings of an existing queue",
     "Example: asterias queue create jobs --attempts 5 --max-bytes 1GiB",
     "Created the queue %.", "Updated the queue %.", "new"},
    {"queue.list", "List the queues with their depth, age and consumers",
     "Example: asterias queue list --prefix @shop/"},
    {"queue.describe", "Show the statistics and the settings of a queue",
     "Example: asterias queue describe jobs"},
    {"queue.peek", "Show the next messages with their history, without taking them",
     "Example: asterias queue peek jobs:dead"},
    {"queue.purge", "Delete the messages that wait in a queue",
     "Example: asterias queue purge jobs:dead", "Deleted # message(s) of %.", "", "purged"},
    {"queue.delete", "Delete a queue with its messages and bindings",
     "Example: asterias queue delete jobs", "Deleted the queue % with # message(s).", "", "purged"},
    {"queue.retry", "Send the dead letters in a queue back to the queues that they came from",
     "Messages that fail again meanwhile remain dead letters.\n"
     "Example: asterias queue retry jobs:dead", "Sent # message(s) of % back.", "", "retried"},
    {"vhost.create", "Create a virtual host", "Example: asterias queue vhost create shop",
     "Created the vhost %.", "The vhost % exists already.", "new"},
    {"vhost.delete", "Delete a virtual host that has no queues and exchanges",
     "Example: asterias queue vhost delete shop",
     "Deleted the vhost %.", "there is no vhost %", "removed"},
    {"vhost.list", "List the virtual hosts", "Example: asterias queue vhost list"},
    {"exchange.create", "Create an exchange", "Example: asterias queue exchange create events topic",
     "Created the exchange %.", "The exchange % exists already.", "new"},
    {"exchange.delete", "Delete an exchange with its bindings",
     "Example: asterias queue exchange delete events",
     "Deleted the exchange %.", "there is no exchange %", "removed"},
    {"exchange.list", "List the exchanges", "Example: asterias queue exchange list"},
    {"exchange.bind", "Route the messages of an exchange that match a pattern to a queue",
     "Example: asterias queue exchange bind events jobs 'order.*'",
     "Added the binding.", "The binding exists already.", "new"},
    {"exchange.unbind", "Remove a binding",
     "Example: asterias queue exchange unbind events jobs 'order.*'",
     "Removed the binding.", "% has no such binding", "removed"},
    {"exchange.bindings", "List the bindings of an exchange",
     "Example: asterias queue exchange bindings events"},
    {"exchange.publish", "Add a message to all queues that match; exit code 4 if none does",
     "Example: asterias queue exchange publish events order.paid 'order 7'",
     "Added the message to # queue(s).", "no binding of % matches, so the message was dropped",
     "queues"},
};

using Takes = PortArgument::Kind;
constexpr std::string_view kSenders = " queue.put exchange.publish ", kCreate = " queue.create ";
constexpr std::string_view kBinders = " exchange.bind exchange.unbind ";

constexpr PortArgument kQueueArguments[] = {
    {" queue.put queue.take queue.ack queue.nack queue.extend queue.create queue.describe"
     " queue.peek queue.purge queue.delete queue.retry ",
     "name", Takes::Text, "", "Name of the queue, or @VHOST/NAME"},
    {" exchange.create exchange.delete exchange.bind exchange.unbind exchange.bindings"
     " exchange.publish ", "name", Takes::Text, "", "Name of the exchange, or @VHOST/NAME"},
    {" vhost.create vhost.delete ", "name", Takes::Text, "", "Name of the virtual host"},
    {" exchange.create ", "type", Takes::Text, "", "Type of the exchange: direct, fanout, topic or headers"},
    {kBinders, "destination", Takes::Text, "", "Name of the queue, or @VHOST/NAME"},
    {kBinders, "pattern", Takes::Text, "", "Routing key or pattern; '' for fanout and headers"},
    {" exchange.publish ", "key", Takes::Text, "", "Routing key"},
    {kSenders, "body", Takes::Body, "", "The message; by default, standard input"},
    {" queue.ack ", "receipt", Takes::Texts, "", "Receipts that take has printed"},
    {" queue.nack queue.extend ", "receipt", Takes::Text, "", "Receipt that take has printed"},
    {" queue.extend ", "lease", Takes::Time, "", "Time from now after which the lease ends"},
    {kSenders, "--delay", Takes::Time, "DELAY", "Delay before the message is delivered, such as 90s or 2h"},
    {kSenders, "--priority", Takes::Number, "PRIORITY", "Priority from 0 to 255; a higher priority is delivered first"},
    {kSenders, "--ttl", Takes::Time, "TTL", "Time after which the message expires if it is still waiting"},
    {kSenders, "--dedup", Takes::Text, "DEDUP", "ID for deduplication; a repeated message with this ID is ignored"},
    {kSenders, "--content-type", Takes::Text, "CONTENTTYPE", "Media type, such as application/json"},
    {kSenders, "--headers", Takes::Text, "HEADERS", "Headers, as a JSON object"},
    {" queue.take ", "--count", Takes::Number, "COUNT", "Maximum number of messages to take; by default, 1"},
    {" queue.take ", "--lease", Takes::Time, "LEASE", "Time after which unacknowledged messages are delivered again"},
    {" queue.take ", "--wait", Takes::Time, "WAIT", "Time to wait for a message, such as 30s"},
    {" queue.take ", "--ack", Takes::Switch, "", "Acknowledge the messages once they are printed"},
    {" queue.take ", "--raw", Takes::Switch, "",
     "Print only the bytes of the bodies, and the receipts on standard error"},
    {" queue.peek ", "--count", Takes::Number, "COUNT", "Number of messages to show; by default, 10"},
    {" queue.retry ", "--count", Takes::Number, "", "Number of messages to send back; by default, all"},
    {" queue.nack ", "--delay", Takes::Time, "DELAY", "Delay before the message is delivered again, instead of the back-off"},
    {" queue.nack ", "--dead", Takes::Switch, "DEAD", "Make the message a dead letter"},
    {kCreate, "--lease", Takes::Time, "LEASE", "Duration of a lease; by default, 30s"},
    {kCreate, "--backoff", Takes::Time, "BACKOFF",
     "Delay after the first failure, which doubles with each further failure; by default, 1s"},
    {kCreate, "--backoff-max", Takes::Time, "BACKOFFMAX", "Longest back-off; by default, 1min"},
    {kCreate, "--attempts", Takes::Number, "ATTEMPTS",
     "Number of deliveries after which a message becomes a dead letter, or 0 for no limit"},
    {kCreate, "--dead-letter-queue", Takes::Text, "DEADLETTER",
     "Queue for failed, expired and dropped messages; by default, failed messages go to NAME:dead"},
    {kCreate, "--max-length", Takes::Number, "MAXLEN", "Maximum number of waiting messages, or 0 for no limit"},
    {kCreate, "--max-bytes", Takes::Size, "MAXBYTES", "Maximum size of the waiting messages, such as 1GiB, or 0 for no limit"},
    {kCreate, "--overflow", Takes::Text, "OVERFLOW",
     "What a full queue does: reject-publish (the default) or drop-head"},
    {kCreate, "--max-age", Takes::Time, "MAXAGE", "Maximum time that a message may wait, or 0 for no limit"},
    {kCreate, "--dedup-window", Takes::Time, "DEDUPWINDOW",
     "Time for which the ID of --dedup is kept; by default, 5min"},
    {" queue.create exchange.create exchange.bind exchange.unbind ", "--arguments", Takes::Text,
     "ARGUMENTS", "AMQP arguments, as a JSON object"},
    {" exchange.create ", "--internal", Takes::Switch, "INTERNAL",
     "Accept messages only from other exchanges"},
    {kBinders, "--to-exchange", Takes::Switch, "EXCHANGE", "The destination is an exchange"},
    {" queue.list exchange.list ", "--prefix", Takes::Text, "PREFIX",
     "List only the names with this prefix; @shop/ selects a virtual host"},
};
// clang-format on

}  // namespace

std::span<const PortArgument> queue_arguments() { return kQueueArguments; }

void declare_queue(cli::Command& command) {
    command.suggested_for = {"rabbitmq", "amqp"};
    const auto add_all = [](cli::Command& family) {
        for (const PortOperation& operation : kQueueOperations)
            if (std::string_view(operation.command).starts_with(family.name + "."))
                add_port_operation(family, operation, kQueueArguments, run_queue);
    };
    add_all(command);
    add_all(command.add("vhost", "Manage virtual hosts, which are separate sets of names"));
    add_all(command.add("exchange", "Manage exchanges, which route messages to queues"));
}

}  // namespace asterias::app
