#include "core/feed/messages.h"

namespace asterias::feed {
namespace {

void write_filter(wire::Writer& out, const Filter& filter) {
    out.u8(std::to_underlying(filter.kind)).bytes(filter.text);
}

Filter read_filter(wire::Reader& in) {
    Filter filter{static_cast<Filter::Kind>(in.u8()), in.bytes()};
    if (filter.kind < Filter::Kind::Key || filter.kind > Filter::Kind::Names ||
        (filter.kind == Filter::Kind::Names && !filter.text.empty()))
        in.set_failed();
    return filter;
}

std::vector<Filter> read_filters(wire::Reader& in) {
    std::vector<Filter> filters;
    for (uint64_t left = in.varint(); left > 0 && in.ok(); --left)
        filters.push_back(read_filter(in));
    return filters;
}

void write_body(wire::Writer& out, const Subscribe& body) {
    out.varint(body.serial);
    for (const auto* filters : {&body.removed, &body.added}) {
        out.varint(filters->size());
        for (const Filter& filter : *filters)
            write_filter(out, filter);
    }
}

void write_body(wire::Writer& out, const Replay& body) {
    out.varint(body.ticket);
    write_filter(out, body.filter);
    write_position(out, body.from);
    write_position(out, body.until);
}

void write_body(wire::Writer& out, const Update& body) {
    out.varint(body.serial).varint(body.confirmed);
    write_position(out, body.next);
    out.u8(body.has_history);
    for (const Event& event : body.events)
        write_event(out, event);
}

void write_body(wire::Writer& out, const Replayed& body) {
    out.varint(body.ticket).u8(std::to_underlying(body.status));
    write_position(out, body.next);
    for (const Event& event : body.events)
        write_event(out, event);
}

void write_body(wire::Writer& out, const Lost& body) { out.varint(body.leader.value); }

Replayed::Status read_status(wire::Reader& in) {
    const auto status = static_cast<Replayed::Status>(in.u8());
    if (status < Replayed::Status::Done || status > Replayed::Status::NoHistory) in.set_failed();
    return status;
}

}  // namespace

Bytes encode(const Message& message) {
    wire::Writer out(256);
    out.u8(static_cast<uint8_t>(message.body.index() + 1));
    out.varint(message.group.value).u64(message.stream);
    std::visit([&out](const auto& body) { write_body(out, body); }, message.body);
    return out.take();
}

Result<Message> decode_message(const Bytes& bytes) {
    wire::Reader in(bytes);
    const uint8_t kind = in.u8();
    Message message{GroupId(in.varint()), in.u64(), {}};
    switch (kind) {
        case 1:
            message.body = Subscribe{in.varint(), read_filters(in), read_filters(in)};
            break;
        case 2:
            message.body =
                Replay{in.varint(), read_filter(in), read_position(in), read_position(in)};
            break;
        case 3:
            message.body =
                Update{in.varint(), in.varint(), read_position(in), in.u8() != 0, read_events(in)};
            break;
        case 4:
            message.body =
                Replayed{in.varint(), read_status(in), read_position(in), read_events(in)};
            break;
        case 5:
            message.body = Lost{NodeId(in.varint())};
            break;
        default:
            in.set_failed();
    }
    if (!in.ok() || !in.at_end()) return fail(Errc::Corrupt, "message of the feed");
    return message;
}

}  // namespace asterias::feed
