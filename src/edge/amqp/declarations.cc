#include "edge/amqp/declarations.h"

namespace asterias::edge_amqp {
namespace {

using resp::CommandId;
namespace flag = queue::flag;

// Gives the step a flag for each bit that is set, and returns the bit behind these.
bool read_flags(amqp::Reader& in, Step& step, std::initializer_list<uint16_t> flags) {
    unsigned bits = in.u8();
    for (const uint16_t flag : flags) {
        if (bits & 1) step.flags |= flag;
        bits >>= 1;
    }
    return bits & 1;
}

std::optional<Method> unless(bool is_no_wait, Method reply) {
    return is_no_wait ? std::nullopt : std::optional(reply);
}

Checked<Declaration> read_of_exchange(Line& line, Method method, amqp::Reader& in) {
    Declaration made{{.name = line.full_name(in.short_text())}};
    auto& [step, command, reply] = made;
    if (method == Method::ExchangeDeclare) {
        step.verb = Verb::DeclareExchange;
        command = CommandId::ExchangeCreate;
        step.other = in.short_text();
        reply =
            unless(read_flags(in, step,
                              {flag::kPassive, flag::kDurable, flag::kAutoDelete, flag::kInternal}),
                   Method::ExchangeDeclareOk);
        step.arguments = read_arguments(in);
    } else if (method == Method::ExchangeDelete) {
        step.verb = Verb::DeleteExchange;
        command = CommandId::ExchangeDelete;
        reply = unless(read_flags(in, step, {flag::kIfUnused}), Method::ExchangeDeleteOk);
    } else {
        const bool binds = method == Method::ExchangeBind;
        step.verb = binds ? Verb::Bind : Verb::Unbind;
        command = binds ? CommandId::ExchangeBind : CommandId::ExchangeUnbind;
        step.flags = flag::kToExchange;
        step.other = std::exchange(step.name, line.full_name(in.short_text()));
        step.key = in.short_text();
        reply = unless(in.u8() & 1, binds ? Method::ExchangeBindOk : Method::ExchangeUnbindOk);
        step.arguments = read_arguments(in);
    }
    return made;
}

Declaration read_queue_declaration(Line& line, amqp::Reader& in, Bytes& last_queue) {
    Declaration made{{Verb::DeclareQueue}, CommandId::QueueCreate};
    Bytes name = in.short_text();
    made.reply =
        unless(read_flags(in, made.step,
                          {flag::kPassive, flag::kDurable, flag::kExclusive, flag::kAutoDelete}),
               Method::QueueDeclareOk);
    made.step.arguments = read_arguments(in);
    if (name.empty() && made.step.has(flag::kPassive)) {
        name = last_queue;
    } else if (name.empty()) {
        name = Bytes::copy(line.random_name("amq.gen-"));
        made.step.flags |= flag::kNamedByServer;
    }
    made.step.name = line.full_name(name);
    // Any declaration of a reply queue only asks whether its caller still waits.
    if (name.view().starts_with(queue::kReplyQueue)) made.step.flags |= flag::kPassive;
    // It always exists, and is stored nowhere.
    if (name.view() == queue::kReplyQueue) made.step.verb = Verb::Nothing;
    last_queue = Bytes::copy(name.view());
    return made;
}

Checked<Declaration> read_of_queue(Line& line, Method method, amqp::Reader& in,
                                   const Bytes& last_queue) {
    const Bytes given = in.short_text();
    if (!in.ok()) return malformed();
    Declaration made{{.name = line.full_name(TRY(queue_or_last(given, last_queue)))}};
    auto& [step, command, reply] = made;
    if (method == Method::QueuePurge) {
        step.verb = Verb::Purge;
        command = CommandId::QueuePurge;
        reply = unless(in.u8() & 1, Method::QueuePurgeOk);
    } else if (method == Method::QueueDelete) {
        step.verb = Verb::DeleteQueue;
        command = CommandId::QueueDelete;
        reply =
            unless(read_flags(in, step, {flag::kIfUnused, flag::kIfEmpty}), Method::QueueDeleteOk);
    } else {
        const bool binds = method == Method::QueueBind;
        step.verb = binds ? Verb::Bind : Verb::Unbind;
        command = binds ? CommandId::ExchangeBind : CommandId::ExchangeUnbind;
        step.other = std::exchange(step.name, line.full_name(in.short_text()));
        step.key = in.short_text();
        if (given.empty() && step.key.empty()) step.key = last_queue;
        reply = binds ? unless(in.u8() & 1, Method::QueueBindOk) : Method::QueueUnbindOk;
        step.arguments = read_arguments(in);
    }
    return made;
}

}  // namespace

Checked<Bytes> queue_or_last(const Bytes& given, const Bytes& last_queue) {
    if (given.empty() && last_queue.empty())
        return fault(Code::NotFound, "no previously declared queue");
    return given.empty() ? last_queue : given;
}

Bytes read_arguments(amqp::Reader& in) {
    Bytes table = in.long_text();
    if (!amqp::is_table(table)) in.set_failed();
    return table;
}

Checked<Declaration> read_declaration(Line& line, Method method, amqp::Reader& in,
                                      Bytes& last_queue) {
    in.u16();  // reserved
    Declaration made = method == Method::QueueDeclare ? read_queue_declaration(line, in, last_queue)
                       : class_of(method) == class_of(Method::QueueDeclare)
                           ? TRY(read_of_queue(line, method, in, last_queue))
                           : TRY(read_of_exchange(line, method, in));
    if (!in.ok()) return malformed();
    if (made.step.has(flag::kPassive)) made.step.arguments = {};
    return made;
}

amqp::Writer reply_to(Method reply, const Step& step, const QueueOutcome& outcome) {
    amqp::Writer out = amqp::method(reply);
    if (reply == Method::QueueDeclareOk)
        out.short_text(queue::Name::of(step.name).local)
            .count(outcome.first)
            .count(step.verb == Verb::Nothing ? 1 : outcome.second);
    if (reply == Method::QueuePurgeOk || reply == Method::QueueDeleteOk) out.count(outcome.first);
    return out;
}

}  // namespace asterias::edge_amqp
