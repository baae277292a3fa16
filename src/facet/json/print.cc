#include "facet/json/print.h"

#include "wire/json/tokens.h"

namespace asterias::rejson {
namespace {

using kv::Reply;

class Printer {
public:
    Printer(Document& document, const Layout& layout) : document_(document), layout_(layout) {}

    Bytes text_of(const Value& value) && {
        print(value, 0);
        return out_.take();
    }

private:
    void append(std::string_view text) {
        if (out_.size() + text.size() > kv::kReplyBytesMax) refuse(kv::kReplyTooLong);
        document_.work.spend(text.size());
        out_.append(text);
    }

    void begin_line(size_t depth) {
        append(layout_.newline);
        for (size_t level = 0; level < depth && !layout_.indent.empty(); ++level)
            append(layout_.indent);
    }

    void print(const Value& value, size_t depth) {
        if (!value.node || value.node->count == 0) return append(value.text);
        const bool is_object = value.is(Kind::Object);
        std::string_view before = is_object ? "{" : "[";
        document_.pass_through(*value.node, [&](const Value& item) {
            append(std::exchange(before, ","));
            begin_line(depth + 1);
            if (is_object) {
                append(item.name);
                append(":");
                append(layout_.space);
            }
            print(item, depth + 1);
        });
        begin_line(depth);
        append(is_object ? "}" : "]");
    }

    Document& document_;
    const Layout& layout_;
    BytesBuilder out_{256};
};

Reply container_reply(Document& document, const Value& value, Shape shape) {
    const bool is_object = value.is(Kind::Object);
    Reply reply =
        Reply::list(is_object && shape == Shape::Native ? Reply::Kind::Map : Reply::Kind::Array);
    if (shape == Shape::Tagged) {
        document.work.answer(1);
        reply.items.push_back(Reply::status(is_object ? "{" : "["));
    }
    document.for_each(*value.node, [&](uint64_t, const Value& item) {
        if (is_object) reply.items.push_back(string_reply(document.work, item.name));
        reply.items.push_back(shaped_reply(document, item, shape));
    });
    return reply;
}

}  // namespace

Reply text_reply(Document& document, const Value& value, const Layout& layout) {
    Bytes text = Printer(document, layout).text_of(value);
    document.work.answer(text.size());
    return Reply::bulk(std::move(text));
}

Reply string_reply(Workspace& work, std::string_view token) {
    work.answer(token.size());
    return Reply::bulk(Bytes::copy(json::text_in_token(token)));
}

Reply number_reply(std::string_view token) {
    const Number number = number_in(token);
    return number.fits_signed() ? Reply::number(static_cast<int64_t>(number.value))
                                : Reply::real(static_cast<double>(number.value));
}

Reply shaped_reply(Document& document, const Value& value, Shape shape, const Layout& layout) {
    if (shape == Shape::Shallow && value.kind() >= Kind::String)
        return text_reply(document, value, layout);
    if (value.is(Kind::String)) return string_reply(document.work, value.text);
    document.work.answer(value.text.size());
    if (value.node) return container_reply(document, value, shape);
    if (value.is(Kind::Number)) return number_reply(value.text);
    if (value.is(Kind::Null)) return Reply::nil();
    const bool truth = value.text == "true";
    if (shape == Shape::Tagged) return Reply::status(truth ? "true" : "false");
    return {Reply::Kind::Boolean, truth, {}, {}};
}

}  // namespace asterias::rejson
