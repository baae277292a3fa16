// The bytes of a client. A message that was read is written, and reads back as the same.
#include "base/check.h"
#include "proto/mqtt/replies.h"
#include "proto/mqtt/topic.h"

namespace asterias::mqtt {
namespace {

void write_again(const Message& message, const Terms& terms) {
    Chain out;
    if (!Replies(out, terms).publish(message, {message.qos, message.retain}, 1)) return;
    const auto again = read_publish(read_frame(out.flatten(), 0, false).value(), terms);
    CHECK(again && members::encode(again->message) == members::encode(message),
          "a message survives its packet");
}

void read_all(const Bytes& input) {
    Terms terms;
    std::string topic = "a/b";
    for (size_t at = 0;;) {
        const auto frame = read_frame(input, at, at == 0);
        if (!frame || !frame->is_whole) return;
        at += frame->bytes;
        if (const auto connect = read_connect(*frame, terms); connect && connect->will)
            write_again(*connect->will, terms);
        if (const auto publish = read_publish(*frame, terms); publish && !publish->alias) {
            write_again(publish->message, terms);
            topic = publish->message.topic.str();
        }
        std::ignore = read_ack(*frame, terms);
        const Subscribe subscribe = read_subscribe(*frame, terms).value_or(Subscribe());
        for (const auto& [text, options] : subscribe.filters)
            if (const auto filter = read_filter(text); filter && matches(filter->pattern, topic))
                CHECK(topic.starts_with(prefix_of(filter->pattern)), "a scan finds each match");
    }
}

}  // namespace
}  // namespace asterias::mqtt

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    asterias::mqtt::read_all(asterias::Bytes::copy({reinterpret_cast<const char*>(data), size}));
    return 0;
}
