// wire/rdb/dump.h: one value as DUMP returns it and RESTORE takes it.
//
//     {encoding}{value}{version u16}{crc64 of all before}
//
// Threading: one owner each.
#pragma once

#include <optional>

#include "base/result.h"
#include "wire/rdb/format.h"
#include "wire/rdb/stream.h"
#include "wire/writer.h"

namespace asterias::rdb {

struct Dump {
    Type type;
    Encoding encoding;
    std::string_view value;  // a part of the payload

    // Errors: Corrupt if the checksum is wrong; Unsupported if the encoding is unknown.
    static Result<Dump> open(std::string_view payload);
    // Errors: Corrupt; Limit if a string exceeds `bytes_max`; Cancelled by the visitor.
    Result<> read(size_t bytes_max, const Visitor& visit) const;
};

class DumpBuilder {
public:
    explicit DumpBuilder(Type type);
    void add(const Element& element);
    uint64_t count() const { return count_; }
    // A stream counts as if each entry had the names of its fields, as it has in the store.
    size_t bytes() const { return stream_ ? stream_->content_bytes() : elements_.size(); }
    // With the version of Redis 7.0, or of 7.4 if a field has a deadline.
    Bytes payload() const;

private:
    void allow_deadlines();

    Encoding encoding_;
    uint64_t count_ = 0;
    wire::Writer elements_;
    std::optional<StreamWriter> stream_;
};

}  // namespace asterias::rdb
