#include "proto/dns/client.h"

#include <ranges>

#include "base/big_endian.h"

namespace asterias::dns {
namespace {

struct ResponseReader {
    std::string_view message;
    size_t at = 0;
    bool is_failed = false;

    std::string_view take(size_t bytes) {
        is_failed |= bytes > message.size() - at;
        return is_failed ? "" : message.substr(std::exchange(at, at + bytes), bytes);
    }
    uint32_t number(size_t bytes) { return static_cast<uint32_t>(from_big_endian(take(bytes))); }
    // A compression pointer must point backwards, which rules out loops.
    std::string name() {
        const size_t begin = at;
        std::string text;
        for (size_t length; (length = number(1)) != 0 && !is_failed;) {
            if (length < 0xC0) {
                is_failed |= length > 63;
                text.append(take(length)).append(".");
                continue;
            }
            ResponseReader earlier{message, (length << 8 | number(1)) % kPointerEnd};
            is_failed |= earlier.at >= begin;
            if (!is_failed) text += earlier.name();
            is_failed |= earlier.is_failed;
            break;
        }
        is_failed |= text.size() > 254;
        return text;
    }
    Record record() {
        Record one{name(), static_cast<Type>(number(2)), (take(2), number(4)), ""};
        const size_t length = number(2);
        ResponseReader data = *this;
        one.data = take(length);
        if (one.type == Type::Srv) data.take(6);
        if (one.type == Type::Srv || one.type == Type::Cname || one.type == Type::Ptr ||
            one.type == Type::Ns) {
            data.name();
            is_failed |= data.is_failed || data.at != at;
        }
        return one;
    }
};

}  // namespace

std::string write_query(uint16_t id, std::string_view name, Type type, uint16_t udp_bytes) {
    std::string out;
    for (const int field : {int{id}, 0, 1, 0, 0, udp_bytes ? 1 : 0})
        out += big_endian(field, 2);
    for (const auto label : std::views::split(name, '.'))
        if (!label.empty())
            out.append(1, static_cast<char>(label.size())).append(std::string_view(label));
    out += '\0';
    out += big_endian(std::to_underlying(type), 2);
    out += big_endian(1, 2);
    if (udp_bytes == 0) return out;
    out += '\0';
    for (const int field : {int{std::to_underlying(Type::Opt)}, int{udp_bytes}, 0, 0, 0})
        out += big_endian(field, 2);
    return out;
}

std::optional<Response> read_response(std::string_view message) {
    ResponseReader in{message};
    Response response{.id = static_cast<uint16_t>(in.number(2))};
    const uint32_t flags = in.number(2), questions = in.number(2);
    const uint32_t counts[] = {in.number(2), in.number(2), in.number(2)};
    uint32_t rcode = flags & 15;
    for (uint32_t i = 0; i < questions && !in.is_failed; ++i) {
        in.name();
        in.take(4);
    }
    for (size_t section = 0; section < std::size(counts); ++section)
        for (uint32_t i = 0; i < counts[section] && !in.is_failed; ++i) {
            Record one = in.record();
            if (one.type == Type::Opt)
                rcode |= one.ttl >> 24 << 4;
            else
                response.sections[section].push_back(std::move(one));
        }
    if (in.is_failed || in.at != message.size() || !(flags & 0x8000)) return std::nullopt;
    response.rcode = static_cast<Rcode>(rcode);
    response.is_authoritative = flags & 0x0400;
    response.is_truncated = flags & 0x0200;
    return response;
}

}  // namespace asterias::dns
