#include "proto/dns/message.h"

#include <algorithm>
#include <ranges>

#include "base/ascii.h"
#include "base/big_endian.h"
#include "base/text.h"

namespace asterias::dns {
namespace {

constexpr uint16_t kResponse = 0x8000, kOpcode = 0x7800, kAuthoritative = 0x0400,
                   kTruncated = 0x0200, kRecursionDesired = 0x0100, kCheckingDisabled = 0x0010;
constexpr uint16_t kInternet = 1, kAnyClass = 255, kDnssecOk = 0x8000;
constexpr size_t kLabelBytesMost = 63, kFieldsBytes = 10, kOptBytes = 1 + kFieldsBytes;

uint16_t u16_at(std::string_view bytes, size_t at) {
    return static_cast<uint16_t>(uint8_t(bytes[at]) << 8 | uint8_t(bytes[at + 1]));
}

// Compression pointers are skipped and not followed, so they cannot cause a loop.
bool skip_name(std::string_view& rest) {
    while (!rest.empty()) {
        const size_t length = uint8_t(rest[0]);
        const size_t bytes = length >= 0xC0 ? 2 : 1 + length;
        if ((length > kLabelBytesMost && length < 0xC0) || bytes > rest.size()) return false;
        rest.remove_prefix(bytes);
        if (length == 0 || length >= 0xC0) return true;
    }
    return false;
}

bool are_options(std::string_view data) {
    while (data.size() >= 4 && data.size() >= 4U + u16_at(data, 2))
        data.remove_prefix(4U + u16_at(data, 2));
    return data.empty();
}

// Reads the OPT record (EDNS) of a query, and skips all other records.
Rcode read_records(std::string_view message, std::string_view rest, Query& query) {
    const size_t additional = u16_at(message, 10);
    Rcode problem = Rcode::NoError;
    for (size_t left = u16_at(message, 6) + u16_at(message, 8) + additional; left > 0; --left) {
        const bool is_at_root = rest.starts_with('\0');
        if (!skip_name(rest) || rest.size() < kFieldsBytes) return Rcode::FormErr;
        const std::string_view fields = rest, data = rest.substr(kFieldsBytes, u16_at(rest, 8));
        if (data.size() != u16_at(fields, 8)) return Rcode::FormErr;
        rest.remove_prefix(kFieldsBytes + data.size());
        if (static_cast<Type>(u16_at(fields, 0)) != Type::Opt) continue;
        if (std::exchange(query.has_edns, true) || !is_at_root || left > additional)
            return Rcode::FormErr;
        query.udp_bytes = std::max<size_t>(u16_at(fields, 2), kPlainUdpBytes);
        query.wants_dnssec = u16_at(fields, 6) & kDnssecOk;
        problem = fields[5] != 0 ? Rcode::BadVers : are_options(data) ? problem : Rcode::FormErr;
    }
    return rest.empty() ? problem : Rcode::FormErr;
}

Rcode read_body(std::string_view message, Query& query) {
    const std::string_view body = message.substr(kHeaderBytes);
    const size_t name_bytes = u16_at(message, 4) == 1 ? query.name.read(body) : 0;
    if (name_bytes == 0 || body.size() < name_bytes + 4) return Rcode::FormErr;
    query.question = body.substr(0, name_bytes + 4);
    query.type = static_cast<Type>(u16_at(body, name_bytes));
    const Rcode problem = read_records(message, body.substr(name_bytes + 4), query);
    if (problem != Rcode::NoError) return problem;
    const uint16_t wanted_class = u16_at(body, name_bytes + 2);
    const bool is_transfer = query.type == Type::Axfr || query.type == Type::Ixfr;
    return (wanted_class != kInternet && wanted_class != kAnyClass) || is_transfer ? Rcode::Refused
                                                                                   : problem;
}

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

size_t Name::read(std::string_view wire) {
    wire = wire.substr(0, bytes_.size());
    count_ = 0;
    for (size_t at = 0; at < wire.size(); at += 1 + uint8_t(wire[at]), ++count_) {
        if (uint8_t(wire[at]) > kLabelBytesMost) return 0;
        starts_[count_] = static_cast<uint8_t>(at);
        if (wire[at] != 0) continue;
        std::ranges::transform(wire.substr(0, at + 1), bytes_.begin(),
                               lower_letter);  // length bytes are below 'A', so they stay unchanged
        return at + 1;
    }
    return 0;
}

bool read_query(std::string_view message, Query& query) {
    if (message.size() < kHeaderBytes || u16_at(message, 2) & kResponse) return false;
    query.id = u16_at(message, 0);
    query.flags = u16_at(message, 2);
    query.problem = read_body(message, query);
    if (query.flags & kOpcode) query.problem = Rcode::NotImp;
    return true;
}

Writer::Writer(std::span<uint8_t> room, const Query& query, size_t udp_bytes)
    : room_(room),
      query_(query),
      udp_bytes_(udp_bytes),
      limit_(room.size() - (query.has_edns ? kOptBytes : 0)) {
    ended_at_ = raw(query.question).size_;
}

bool Writer::end(Section section) {
    if (size_ > limit_) {
        size_ = ended_at_;
        return false;
    }
    ended_at_ = std::exchange(size_, data_at_ - 2);
    u16(ended_at_ - data_at_).size_ = ended_at_;
    ++counts_[std::to_underlying(section)];
    return true;
}

size_t Writer::finish(Ending ending) {
    const auto rcode = std::to_underlying(ending.rcode);
    limit_ = room_.size();
    if (query_.has_edns) {
        u8(0).u16(std::to_underlying(Type::Opt)).u16(udp_bytes_).u8(rcode >> 4).u8(0);
        u16(query_.wants_dnssec ? kDnssecOk : 0).u16(0);
    }
    const size_t bytes = std::exchange(size_, 0);
    u16(query_.id);
    u16(kResponse | (query_.flags & (kOpcode | kRecursionDesired | kCheckingDisabled)) |
        (ending.is_authoritative ? kAuthoritative : 0) | (ending.is_truncated ? kTruncated : 0) |
        (rcode & 15));
    u16(!query_.question.empty()).u16(counts_[0]).u16(counts_[1]).u16(counts_[2] + query_.has_edns);
    return bytes;
}

Result<std::string> normal_zone(std::string_view text) {
    const std::string zone = lower_case(text.substr(0, text.size() - text.ends_with('.')));
    const auto is_label = [](const auto& label) {
        return !label.empty() && label.size() <= kLabelBytesMost &&
               std::string_view(label).find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789-") ==
                   std::string_view::npos;
    };
    if (zone.empty() || zone.size() >= kZoneBytesMax ||
        !std::ranges::all_of(std::views::split(zone, '.'), is_label))
        return fail(
            Errc::InvalidArgument,
            "takes a domain of at most 100 bytes (dns-zone-bytes-max), such as asterias. or "
            "prod.example.com., not '" +
                without_controls(text) + "'");
    return zone + ".";
}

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
