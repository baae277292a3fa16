#include "edge/resp/write.h"

namespace asterias::edge_resp {

using kv::Show;

namespace {

void write_pairs(resp::ReplyWriter& out, const kv::Reply& reply, bool nested) {
    out.array(nested ? reply.items.size() / 2 : reply.items.size());
    for (size_t i = 0; i < reply.items.size(); ++i) {
        if (nested && i % 2 == 0) out.array(2);
        write_reply(out, reply.items[i], Show::AsIs);
    }
}

}  // namespace

void write_reply(resp::ReplyWriter& out, const kv::Reply& reply, Show show) {
    if (show != Show::AsIs && show != Show::Text)
        return write_reply(out, kv::presented(reply, show), Show::AsIs);
    const bool is_resp3 = out.version() == resp::ProtocolVersion::Resp3;
    switch (reply.kind) {
        case kv::Reply::Kind::Ok:
            return out.ok();
        case kv::Reply::Kind::Nil:
            return out.null();
        case kv::Reply::Kind::Integer:
            return out.integer(reply.integer);
        case kv::Reply::Kind::Boolean:
            return out.boolean(reply.integer != 0);
        case kv::Reply::Kind::BigNumber:
            return out.big_number(reply.text.view());
        case kv::Reply::Kind::Verbatim:
            return out.verbatim(reply.text.view().substr(0, kv::kVerbatimFormatBytes),
                                reply.text.suffix(kv::kVerbatimFormatBytes));
        case kv::Reply::Kind::Bulk:
            if (show == Show::Text) return out.verbatim("txt", reply.text);
            return out.bulk(reply.text);
        case kv::Reply::Kind::Status:
            return out.simple(reply.text.view());
        case kv::Reply::Kind::Error:
            return out.error(reply.text.view());
        case kv::Reply::Kind::NilArray:
            return out.null_array();
        case kv::Reply::Kind::Double:
            return out.real(reply.text.view());
        case kv::Reply::Kind::Named:
            if (!is_resp3) return write_pairs(out, reply, true);
            [[fallthrough]];
        case kv::Reply::Kind::Map:
            out.map(reply.items.size() / 2);
            break;
        case kv::Reply::Kind::Set:
            out.set(reply.items.size());
            break;
        case kv::Reply::Kind::Pairs:
            return write_pairs(out, reply, is_resp3);
        case kv::Reply::Kind::Array:
            out.array(reply.items.size());
            break;
    }
    for (const auto& item : reply.items)
        item.kind == kv::Reply::Kind::Bulk ? out.bulk(item.text)
                                           : write_reply(out, item, Show::AsIs);
}

}  // namespace asterias::edge_resp
