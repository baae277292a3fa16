// The input is read as a mosquitto.conf, and as the packets of another broker. The CONNECT and the
// SUBSCRIBE of every accepted bridge are valid for a server.
#include "base/check.h"
#include "proto/mqtt/bridge.h"
#include "proto/mqtt/client.h"

namespace asterias::mqtt {
namespace {

void try_settings(std::string_view file) {
    const auto bridge = read_bridge("b", bridge_section(file, "b").value_or(std::string(file)));
    if (!bridge) return;
    Terms terms{.version = bridge->version, .is_bridge = true};
    const Connect hello{.client = "c", .user = bridge->user, .password = bridge->password};
    const auto frame_of = [](const std::string& packet) {
        return read_frame(Bytes::copy(packet), 0, false).value();
    };
    CHECK(read_connect(frame_of(connect_packet(hello, terms)), terms), "the CONNECT is valid");
    const Subscribe filters{1, bridge->filters(Side::Remote, Retained::IfNew)};
    if (!filters.filters.empty())
        CHECK(read_subscribe(frame_of(subscribe_packet(filters, terms)), terms),
              "the SUBSCRIBE is valid");
    for (const BridgedTopic& topic : bridge->topics)
        std::ignore = bridge->mapped(Side::Local, topic.local_prefix + "a");
}

void try_packets(const Bytes& input) {
    std::ignore = outline_of_publish(input);
    const auto frame = read_frame(input, 0, false);
    if (!frame || !frame->is_whole) return;
    for (const Version version : {Version::V311, Version::V5})
        if (const auto verdict = read_verdict(*frame, {version}))
            std::ignore = describe(verdict->reasons.front());
}

}  // namespace
}  // namespace asterias::mqtt

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    const auto input = asterias::Bytes::copy({reinterpret_cast<const char*>(data), size});
    asterias::mqtt::try_settings(input.view());
    asterias::mqtt::try_packets(input);
    return 0;
}
