#include "wire/rdb/value.h"

#include <bit>
#include <charconv>
#include <cmath>

#include "wire/rdb/document.h"
#include "wire/rdb/stream.h"

namespace asterias::rdb {
namespace {

using enum Encoding;
using enum Packed::Layout;

// What is passed over.
void skip_array(Input& in) {
    constexpr uint64_t kInteger = 1, kDouble = 2;
    uint64_t left = in.length();
    if (in.length() != 0) in.length();  // where the next element is inserted
    for (; left > 0 && in.ok(); --left) {
        in.length();  // the index
        const uint64_t tag = in.length();
        tag == kInteger || tag == kDouble ? in.skip(8) : in.skip_string();
    }
}

class ValueReader {
public:
    ValueReader(Input& in, Encoding encoding, const Visitor& visit)
        : in_(in), encoding_(encoding), visit_(visit) {}

    void read() {
        switch (encoding_) {
            case String:
                return plain_value();
            case List:
                return in_.repeat([this] { plain_value(); });
            case Set:
            case SortedSetText:
            case SortedSet:
                return in_.repeat([this] { member(); });
            case Hash:
            case HashDeadlinesValkey:
            case HashDeadlines:
                if (encoding_ == HashDeadlines) earliest_ms_ = in_.little(8);
                return in_.repeat([this] { field(); });
            case SetIntset:
                return packed(Intset);
            case ListZiplist:
            case SortedSetZiplist:
            case HashZiplist:
                return packed(Ziplist);
            case SetListpack:
            case SortedSetListpack:
            case HashListpack:
            case HashDeadlinesListpack:
                if (encoding_ == HashDeadlinesListpack) in_.skip(8);  // the earliest deadline
                return packed(Listpack);
            case ListZiplists:
                return in_.repeat([this] { packed(Ziplist); });
            case ListListpacks:
                return in_.repeat([this] { list_node(); });
            case Module:
                return read_module_value(in_, in_.length(), visit_);
            case Array:
                return skip_array(in_);
            default:
                return read_stream(in_, encoding_, visit_);
        }
    }

private:
    void emit() {
        if (std::isnan(score_)) in_.damaged("a score is not a number");
        if (deadline_ms_ < 0) in_.damaged("the deadline of a field is negative");
        if (in_.ok() && !visit_({name_, value_, score_, deadline_ms_}))
            in_.stop({Errc::Cancelled, "the reading was ended"});
    }

    template <typename Number>
    void parse_number(Number& out) {
        const char* end = number_.data() + number_.size();
        const auto [stop, error] = std::from_chars(number_.data(), end, out);
        if (error != std::errc{} || stop != end) in_.damaged("a number is invalid");
    }

    void plain_value() {
        if (in_.string(value_)) emit();
    }

    void member() {
        const bool fits = in_.string(name_);
        if (encoding_ == SortedSet) score_ = std::bit_cast<double>(in_.little(8));
        if (encoding_ == SortedSetText) {
            const uint8_t size = in_.u8();
            if (size < 253)
                in_.raw(size, number_);
            else
                number_ = size == 253 ? "nan" : size == 254 ? "inf" : "-inf";
            parse_number(score_);
        }
        if (fits) emit();
    }

    void field() {
        if (encoding_ == HashDeadlines) {
            const uint64_t later = in_.length();
            deadline_ms_ = later ? static_cast<int64_t>(earliest_ms_ + later - 1) : 0;
        }
        const bool name_fits = in_.string(name_);
        const bool value_fits = in_.string(value_);
        if (encoding_ == HashDeadlinesValkey) {
            deadline_ms_ = in_.little_signed(8);
            if (deadline_ms_ == -1) deadline_ms_ = 0;
        }
        if (name_fits && value_fits) emit();
    }

    void list_node() {
        constexpr uint64_t kPlain = 1, kPacked = 2;
        const uint64_t form = in_.length();
        if (form == kPlain) return plain_value();
        if (form == kPacked) return packed(Listpack);
        in_.damaged("a part of a list has an unknown form");
    }

    void packed(Packed::Layout layout) {
        if (!in_.string(packed_)) return;
        Packed entries(layout, packed_);
        const auto type = type_of(encoding_, kRedis74);
        const auto need = [&](std::string& entry) {
            if (!entries.next(entry)) in_.damaged("a packed element is incomplete");
        };
        while (in_.ok() && entries.next(type == Type::List ? value_ : name_)) {
            if (type == Type::Hash) need(value_);
            if (type == Type::SortedSet || encoding_ == HashDeadlinesListpack) {
                need(number_);
                type == Type::SortedSet ? parse_number(score_) : parse_number(deadline_ms_);
            }
            emit();
        }
        if (!entries.is_whole()) in_.damaged("packed elements are invalid");
    }

    Input& in_;
    const Encoding encoding_;
    const Visitor& visit_;
    std::string packed_, name_, value_, number_;
    double score_ = 0;
    int64_t deadline_ms_ = 0;
    uint64_t earliest_ms_ = 0;
};

}  // namespace

std::optional<Type> type_of(Encoding encoding, uint16_t version) {
    if (encoding > Stream3 && (encoding == HashDeadlinesValkey) != (version >= kValkey9))
        return std::nullopt;
    // clang-format off
    switch (encoding) {
        case String:
            return Type::String;
        case List: case ListZiplist: case ListZiplists: case ListListpacks:
            return Type::List;
        case Set: case SetIntset: case SetListpack:
            return Type::Set;
        case SortedSet: case SortedSetText: case SortedSetZiplist: case SortedSetListpack:
            return Type::SortedSet;
        case Hash: case HashZiplist: case HashListpack:
        case HashDeadlines: case HashDeadlinesListpack: case HashDeadlinesValkey:
            return Type::Hash;
        case Stream1: case Stream2: case Stream3: case Stream4: case Stream5:
            return Type::Stream;
        case Array:
            return Type::Array;
        case Module:
            return Type::Module;
    }
    // clang-format on
    return std::nullopt;
}

void read_value(Input& in, Encoding encoding, const Visitor& visit) {
    ValueReader(in, encoding, visit).read();
}

// Values that are not taken. RDB states no size for a value, so the way to the next key leads
// through all of its parts.

void skip_module_data(Input& in) {
    constexpr uint64_t kUnsigned = 2, kFloat = 3, kDouble = 4, kString = 5;
    while (const uint64_t tag = in.length()) {
        if (tag <= kUnsigned)
            in.length();
        else if (tag <= kDouble)
            in.skip(tag == kFloat ? 4 : 8);
        else if (tag == kString)
            in.skip_string();
        else
            in.damaged("the data of a module is invalid");
    }
}

}  // namespace asterias::rdb
