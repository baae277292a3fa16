#include "wire/rdb/dump.h"

#include <algorithm>

#include "wire/rdb/document.h"
#include "wire/rdb/output.h"
#include "wire/rdb/value.h"

namespace asterias::rdb {

Result<Dump> Dump::open(std::string_view payload) {
    constexpr size_t kFooterBytes = 10;
    if (payload.size() < kFooterBytes) return fail(Errc::Corrupt, "the payload is too short");
    const std::string_view body = payload.substr(0, payload.size() - kFooterBytes);
    Input footer(payload.substr(body.size()));
    const auto version = static_cast<uint16_t>(footer.little(2));
    if (footer.little(8) != crc64(payload.substr(0, body.size() + 2)))
        return fail(Errc::Corrupt, "the checksum of the payload is wrong");
    const auto encoding = static_cast<Encoding>(payload[0]);
    const auto type = type_of(encoding, version);
    if (body.empty() || !type) return fail(Errc::Unsupported, "the encoding is unknown");
    const std::string_view value = body.substr(1);
    return Dump{type == Type::Module ? type_of_module(Input(value).length()) : *type, encoding,
                value};
}

Result<> Dump::read(size_t bytes_max, const Visitor& visit) const {
    Input in(value, bytes_max);
    read_value(in, encoding, visit);
    if (!in.at_end()) in.damaged("bytes follow the value");
    if (in.take_too_long()) in.stop({Errc::Limit, "a string is too long"});
    return in.status();
}

DumpBuilder::DumpBuilder(Type type) : encoding_(plain_encoding(type)) {
    if (type == Type::Stream) stream_.emplace();
}

void DumpBuilder::add(const Element& element) {
    if (element.deadline_ms && encoding_ == Encoding::Hash) allow_deadlines();
    stream_ ? stream_->add(elements_, element) : write_element(elements_, encoding_, element);
    ++count_;
}

void DumpBuilder::allow_deadlines() {
    encoding_ = Encoding::HashDeadlines;
    const Bytes earlier = elements_.take();
    Input in(earlier.view());
    for (std::string name, value; !in.at_end() && in.string(name) && in.string(value);)
        write_element(elements_, encoding_, {name, value});
}

Bytes DumpBuilder::payload() const {
    wire::Writer out(elements_.size() + 32);
    out.u8(std::to_underlying(encoding_));
    write_head(out, encoding_, stream_ ? stream_->nodes() : count_, Width::Least);
    out.raw(elements_.view());
    if (stream_) stream_->finish(out);
    out.u16(std::max(kRedis7, version_for(encoding_)));
    return out.u64(crc64(out.view())).take();
}

}  // namespace asterias::rdb
