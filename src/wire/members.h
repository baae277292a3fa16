// wire/members.h: encodes a struct that lists its members with WIRE_FIELDS. A number or an id is a
// varint. Bytes, strings, vectors and optionals have a length prefix. Members missing from the
// input keep their defaults, so a later version may add members at the end of a record.
#pragma once

#include <algorithm>
#include <optional>
#include <string>
#include <vector>

#include "wire/reader.h"
#include "wire/writer.h"

// Lists a struct's members in wire order. They go to a visitor, because a tuple of them takes
// several times as long to compile.
#define WIRE_FIELDS(...)                                            \
    void wire_fields(const auto& visitor) { visitor(__VA_ARGS__); } \
    void wire_fields(const auto& visitor) const { visitor(__VA_ARGS__); }

namespace asterias::members {

template <typename T>
concept HasFields = requires(T& value) { value.wire_fields(0); };

template <typename T>
void write_member(wire::Writer& out, const T& value) {
    if constexpr (std::is_same_v<T, Bytes> || std::is_same_v<T, std::string>) {
        out.bytes(value);
    } else if constexpr (std::is_scalar_v<T>) {
        out.varint(static_cast<uint64_t>(value));
    } else if constexpr (HasFields<T>) {
        value.wire_fields([&](const auto&... all) { (write_member(out, all), ...); });
    } else if constexpr (requires { value.has_value(); }) {
        out.varint(value.has_value());
        if (value) write_member(out, *value);
    } else if constexpr (requires { T(value.value); }) {
        out.varint(value.value);
    } else {
        out.varint(value.size());
        for (const auto& item : value)
            write_member(out, item);
    }
}

template <typename T>
void read_member(wire::Reader& in, T& value) {
    if constexpr (std::is_same_v<T, Bytes>) {
        value = in.bytes();
    } else if constexpr (std::is_same_v<T, std::string>) {
        value = in.bytes().str();
    } else if constexpr (std::is_scalar_v<T>) {
        value = static_cast<T>(in.varint());
    } else if constexpr (HasFields<T>) {
        value.wire_fields([&](auto&... all) { (read_member(in, all), ...); });
    } else if constexpr (requires { value.has_value(); }) {
        if (in.varint() != 0) read_member(in, value.emplace());
    } else if constexpr (requires { T(value.value); }) {
        value = T(in.varint());
    } else {
        constexpr uint64_t kReservedMost = 512;
        uint64_t left = in.varint();
        value.reserve(std::min({left, uint64_t{in.remaining()}, kReservedMost}));
        for (; left > 0 && in.ok(); --left)
            read_member(in, value.emplace_back());
    }
}

template <typename T>
Bytes encode(const T& value, size_t bytes_expected = 64) {
    wire::Writer out(bytes_expected);
    write_member(out, value);
    return out.take();
}

// Returns nullopt if the input ends in the middle of a member.
template <typename T>
std::optional<T> decode(const Bytes& bytes) {
    std::optional<T> value(std::in_place);
    wire::Reader in(bytes);
    value->wire_fields([&](auto&... all) { ((in.at_end() ? void() : read_member(in, all)), ...); });
    if (!in.ok()) value.reset();
    return value;
}

}  // namespace asterias::members
