#include "facet/management/requests.h"

#include "core/store/calls.h"
#include "facet/parse/request.h"
#include "facet/queue/names.h"

namespace asterias::management {
namespace {

using grammar::Argument, resp::CommandId;
using Takes = grammar::Kind;

template <auto... place>
constexpr grammar::Store kInto = grammar::store_in<Query, place...>;

// clang-format off
constexpr grammar::Type kShortText{Takes::Text, 1, queue::kNameBytesMax, "this text has 1 to 255 bytes"},
                        kFullName{Takes::Text, 1, 5 * queue::kNameBytesMax, "the name is empty or too long"};

constexpr Argument
    kQueue{"key", "name", kFullName, kInto<&Query::queue>, "Name of the queue, or @VHOST/NAME"},
    kConnection{"connection", "name", kFullName, kInto<&Query::name>,
                "Name of the connection, such as '10.0.0.7:41652 -> 10.0.0.1:5672'"};
constexpr Argument kListOptions[] = {
    {"VHOST name", "vhost", kShortText, kInto<&Query::vhost>, "List only the connections to this virtual host"},
    {"USER name", "of-user", kShortText, kInto<&Query::user>, "List only the connections of this user"},
};
constexpr Argument kHolderOptions[] = {
    {"MESSAGE id", "message", {Takes::Count, 1, INT64_MAX, "the ID of a message is above 0"},
     kInto<&Query::message>, "Show only the consumer that holds the message with this ID"},
};
constexpr Argument kCloseOptions[] = {
    {"REASON text", "reason", kShortText, kInto<&Query::closing>, "Text that the client receives"},
};

constexpr grammar::Command kCommands[] = {
    {CommandId::AmqpConnections, {}, kListOptions, "queue connections"},
    {CommandId::AmqpHolders, {kQueue}, kHolderOptions, "queue holders"},
    {CommandId::AmqpClose, {kConnection}, kCloseOptions, "queue disconnect"},
};
// clang-format on

}  // namespace

grammar::Table command_table() { return kCommands; }

Result<Query> read_request(CommandId command, std::span<const Bytes> words) {
    Query query{command == CommandId::AmqpHolders ? Depth::Holdings : Depth::Connections};
    TRY(grammar::read(grammar::find(kCommands, command), words, &query));
    if (command == CommandId::AmqpClose && !query.closing) query.closing = "closed by an operator";
    if (command != CommandId::AmqpHolders) return query;
    const auto name = queue::Name::read(query.queue.view());
    if (!name)
        return grammar::refuse("a name is written NAME, or @VHOST/NAME in a vhost other than /");
    query.vhost = name->host;
    return query;
}

}  // namespace asterias::management

namespace asterias::kv {

Translation parse_amqp(const CommandWords& asked) {
    const auto words = asked.words.arguments().subspan(1);
    if (const auto read = management::read_request(asked.spec.id, words); !read)
        return Refused{read.error().context};
    return Translated{facet_call(Facet::Queues, std::to_underlying(management::Call::Words),
                                 {words.begin(), words.end()})};
}

Reply amqp_words(Run&) { return Reply::error("ERR only a gateway can answer this command"); }

}  // namespace asterias::kv
