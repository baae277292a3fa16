#include "app/queue/operations.h"

#include "facet/management/requests.h"
#include "facet/queue/requests.h"

namespace asterias::app {
namespace {

using resp::CommandId;

// clang-format off
constexpr PortOperation kQueueOperations[] = {
    {CommandId::QueuePut, "Add a message, and create the queue if it is missing",
     "Example: asterias queue put jobs 'resize 7' --delay 10min\n"
     "Example: asterias queue put jobs < picture.png",
     "Added the message # to %.", "", "id"},
    {CommandId::QueueTake, "Take messages under a lease; exit code 4 if there is none",
     "Each line has a receipt and a body. A message is delivered again unless it is "
     "acknowledged.\n"
     "Example: asterias queue take jobs --wait 30s --lease 5min\n"
     "Example: asterias queue take jobs --raw --ack > picture.png"},
    {CommandId::QueueAck, "Delete messages that were taken",
     "Example: asterias queue ack jobs RECEIPT", "Acknowledged # message(s).", "", "acked"},
    {CommandId::QueueNack, "Return a message to its queue, or make it a dead letter",
     "Example: asterias queue nack jobs RECEIPT --delay 1min",
     "The lease has ended.", "", "nacked"},
    {CommandId::QueueExtend, "Extend the lease of a message",
     "Example: asterias queue extend jobs RECEIPT 5min", "Extended the lease."},
    {CommandId::QueueCreate, "Create a queue, or change the given settings of an existing queue",
     "Example: asterias queue create jobs --attempts 5 --max-bytes 1GiB",
     "Created the queue %.", "Updated the queue %.", "new"},
    {CommandId::QueueList, "List the queues with their depth, age and consumers",
     "Example: asterias queue list --prefix @shop/"},
    {CommandId::QueueInfo, "Show the statistics and the settings of a queue",
     "Example: asterias queue describe jobs"},
    {CommandId::QueuePeek, "Show the next messages with their history, without taking them",
     "Example: asterias queue peek jobs:dead"},
    {CommandId::QueuePurge, "Delete the messages that wait in a queue",
     "Example: asterias queue purge jobs:dead", "Deleted # message(s) of %.", "", "purged"},
    {CommandId::QueueDelete, "Delete a queue with its messages and bindings",
     "Example: asterias queue delete jobs", "Deleted the queue % with # message(s).", "", "purged"},
    {CommandId::QueueRetry, "Send the dead letters in a queue back to the queues that they came from",
     "Messages that fail again meanwhile remain dead letters.\n"
     "Example: asterias queue retry jobs:dead", "Sent # message(s) of % back.", "", "retried"},
    {CommandId::VhostCreate, "Create a virtual host", "Example: asterias queue vhost create shop",
     "Created the vhost %.", "The vhost % exists already.", "new"},
    {CommandId::VhostDelete, "Delete a virtual host that has no queues and exchanges",
     "Example: asterias queue vhost delete shop",
     "Deleted the vhost %.", "there is no vhost %", "removed"},
    {CommandId::VhostList, "List the virtual hosts", "Example: asterias queue vhost list"},
    {CommandId::ExchangeCreate, "Create an exchange", "Example: asterias queue exchange create events topic",
     "Created the exchange %.", "The exchange % exists already.", "new"},
    {CommandId::ExchangeDelete, "Delete an exchange with its bindings",
     "Example: asterias queue exchange delete events",
     "Deleted the exchange %.", "there is no exchange %", "removed"},
    {CommandId::ExchangeList, "List the exchanges", "Example: asterias queue exchange list"},
    {CommandId::ExchangeBind, "Route the messages of an exchange that match a pattern to a queue",
     "Example: asterias queue exchange bind events jobs 'order.*'",
     "Added the binding.", "The binding exists already.", "new"},
    {CommandId::ExchangeUnbind, "Remove a binding",
     "Example: asterias queue exchange unbind events jobs 'order.*'",
     "Removed the binding.", "% has no such binding", "removed"},
    {CommandId::ExchangeBindings, "List the bindings of an exchange",
     "Example: asterias queue exchange bindings events"},
    {CommandId::ExchangePublish, "Add a message to all queues that match; exit code 4 if none does",
     "Example: asterias queue exchange publish events order.paid 'order 7'",
     "Added the message to # queue(s).", "no binding of % matches, so the message was dropped",
     "queues"},
    {CommandId::PolicySet, "Set a policy for the queues and exchanges whose names match a pattern",
     "It applies to existing ones too. The keys are those of RabbitMQ's policies.\n"
     "Example: asterias queue policy set short '^orders' '{\"max-length\": 1000}'",
     "Created the policy %.", "Replaced the policy %.", "new"},
    {CommandId::PolicyDelete, "Delete a policy", "Example: asterias queue policy delete short",
     "Deleted the policy %.", "there is no policy %", "removed"},
    {CommandId::PolicyList, "List the policies", "Example: asterias queue policy list --prefix @shop/"},
};

constexpr PortOperation kConnectionOperations[] = {
    {CommandId::AmqpConnections, "List the AMQP connections of all nodes",
     "Example: asterias queue connections --vhost shop"},
    {CommandId::AmqpHolders, "Show which AMQP connections hold unacknowledged messages of a queue",
     "Example: asterias queue holders jobs"},
    {CommandId::AmqpClose, "Close an AMQP connection, which returns its messages to their queues",
     "Example: asterias queue disconnect '10.0.0.7:41652 -> 10.0.0.1:5672'",
     "Closed the connection %.", "there is no connection %", "removed"},
};

constexpr LocalOption kLocalOptions[] = {
    {{CommandId::QueueTake}, "--ack", grammar::Kind::Switch, "Acknowledge the messages once they are printed"},
    {{CommandId::QueueTake}, "--raw", grammar::Kind::Switch,
     "Print only the bytes of the bodies, and the receipts on standard error"},
    {{CommandId::QueueRetry}, "--count", grammar::Kind::Count, "Number of messages to send back; by default, all"},
};
// clang-format on

}  // namespace

void declare_queue(cli::Command& command) {
    command.suggested_for = {"rabbitmq", "amqp"};
    const PortFeature queues{queue::command_table(), kQueueOperations, kLocalOptions, run_queue};
    add_port_operations(command, queues);
    add_port_operations(command,
                        {management::command_table(), kConnectionOperations, {}, run_queue});
    add_port_operations(
        command.add("vhost", "Manage virtual hosts, which are separate sets of names"), queues);
    add_port_operations(command.add("exchange", "Manage exchanges, which route messages to queues"),
                        queues);
    add_port_operations(
        command.add("policy", "Manage policies, which configure queues by their names"), queues);
}

}  // namespace asterias::app
