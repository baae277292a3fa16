// proto/dns/message.h: DNS queries and responses, for the server and for its clients.
#pragma once

#include <array>
#include <cstdint>
#include <cstring>
#include <optional>
#include <span>
#include <utility>
#include <vector>

#include "base/result.h"
#include "proto/dns/limits.def"

namespace asterias::dns {

// Parses a DNS query, and writes its response into a given buffer, without allocating. Reference:
// RFC 1035, section 4; RFC 6891 (EDNS); RFC 4343 (letter case).
// Threading: values.

enum class Type : uint16_t {
    A = 1,
    Ns = 2,
    Cname = 5,
    Soa = 6,
    Ptr = 12,
    Txt = 16,
    Aaaa = 28,
    Srv = 33,
    Opt = 41,
    Ixfr = 251,
    Axfr = 252,
    Any = 255,
};
enum class Rcode : uint8_t {
    NoError = 0,
    FormErr = 1,
    ServFail = 2,
    NxDomain = 3,
    NotImp = 4,
    Refused = 5,
    BadVers = 16,
};
enum class Section : uint8_t { Answer, Authority, Additional };

inline constexpr size_t kHeaderBytes = 12;
inline constexpr size_t kPlainUdpBytes = 512;  // the UDP message limit without EDNS
inline constexpr size_t kMessageBytesMax = 65'535;
inline constexpr size_t kPointerEnd = 0x4000;  // compression pointers reach only lower offsets

// The name of a question, in lower case.
class Name {
public:
    size_t size() const { return count_; }  // the number of labels
    std::string_view operator[](size_t label) const {
        return {&bytes_[starts_[label] + 1], static_cast<size_t>(bytes_[starts_[label]])};
    }
    // Returns the byte offset of this label in the query, which is the same in the response.
    size_t place_of(size_t label) const { return kHeaderBytes + starts_[label]; }

    // Parses the name at the start of `wire`. Returns its size in bytes, or 0 if it is invalid.
    size_t read(std::string_view wire);

private:
    std::array<char, 255> bytes_;
    std::array<uint8_t, 128> starts_;
    size_t count_ = 0;
};

struct Query {
    uint16_t id = 0, flags = 0;
    Rcode problem = Rcode::NoError;  // an error code here is sent instead of an answer
    std::string_view question;       // the raw question section, or empty if it is malformed
    Name name;
    Type type = Type::A;
    bool has_edns = false, wants_dnssec = false;
    size_t udp_bytes = kPlainUdpBytes;  // the largest UDP response that the client accepts
};
// Returns false if the message gets no response, because it lacks a header or is not a query.
bool read_query(std::string_view message, Query& query);

// To add a record, write its name, fields(), its data and end(). Write the sections in order.
class Writer {
public:
    // Requires: `room` has at least kPlainUdpBytes. `udp_bytes` is this server's UDP size limit.
    Writer(std::span<uint8_t> room, const Query& query, size_t udp_bytes);

    size_t size() const { return size_; }
    // Requires: no record is being written.
    size_t room_left() const { return limit_ - size_; }
    Writer& raw(std::string_view bytes) {
        if (size_ + bytes.size() <= limit_ && !bytes.empty())
            std::memcpy(room_.data() + size_, bytes.data(), bytes.size());
        size_ += bytes.size();
        return *this;
    }
    Writer& u8(size_t number) {
        if (size_ < limit_) room_[size_] = static_cast<uint8_t>(number);
        ++size_;
        return *this;
    }
    Writer& u16(size_t number) { return u8(number >> 8).u8(number); }
    Writer& u32(uint32_t number) { return u16(number >> 16).u16(number); }
    // Writes a length-prefixed string, such as a label or a TXT string.
    Writer& text(std::string_view bytes) { return u8(bytes.size()).raw(bytes); }
    Writer& pointer(size_t place) { return u16(0xC000 | place); }
    Writer& fields(Type type, uint32_t ttl) {
        data_at_ = u16(std::to_underlying(type)).u16(1).u32(ttl).u16(0).size_;
        return *this;
    }
    // Completes a record. Returns false, and drops the record, if it does not fit.
    bool end(Section section);

    size_t count(Section section) const { return counts_[std::to_underlying(section)]; }
    struct Ending {
        Rcode rcode = Rcode::NoError;
        bool is_authoritative = false, is_truncated = false;
    };
    // Returns the size of the response.
    size_t finish(Ending ending);

private:
    const std::span<uint8_t> room_;
    const Query& query_;
    const size_t udp_bytes_;
    size_t limit_, size_ = kHeaderBytes, ended_at_ = 0, data_at_ = 0;
    std::array<size_t, 3> counts_{};
};

// Returns the zone name in lower case with a trailing dot. Errors: InvalidArgument.
Result<std::string> normal_zone(std::string_view text);

// The other side, for the simulator and for tests: writes a query, and reads a response strictly.
// Threading: pure functions.

// With EDNS, unless `udp_bytes` is 0. Requires: the labels of `name` are not too long.
std::string write_query(uint16_t id, std::string_view name, Type type, uint16_t udp_bytes = 0);

struct Record {
    std::string owner;  // with a dot at its end
    Type type;
    uint32_t ttl;
    std::string data;
};
struct Response {
    uint16_t id = 0;
    Rcode rcode = Rcode::NoError;
    bool is_authoritative = false, is_truncated = false;
    std::array<std::vector<Record>, 3> sections{};  // without OPT

    const std::vector<Record>& of(Section section) const {
        return sections[std::to_underlying(section)];
    }
};
// nullopt: a name, a length or a count is wrong.
std::optional<Response> read_response(std::string_view message);

}  // namespace asterias::dns
