// The input is a request without its length. Its body is read both as the request and as the
// response of its API. A message that can be read must be written back so that it reads the same.
#include "base/check.h"
#include "proto/kafka/messages.h"

namespace asterias::kafka {
namespace {

template <typename Message>
void check_round_trip(Reader in, int16_t version, bool is_flexible) {
    const auto written_again = [&](Reader& from) {
        Writer out(is_flexible);
        write_message(out, version, read_message<Message>(from, version));
        return out.take();
    };
    const Bytes once = written_again(in);
    if (!in.ok()) return;
    Reader again(once, is_flexible);
    const Bytes twice = written_again(again);
    CHECK(again.ok() && again.at_end() && twice == once, "a message is read as it was written");
}

void check_request(Reader in) {
    const Header header = read_header(in);
    const Api* api = find_api(header.key);
    if (!api) return;
    const bool is_flexible = api->is_flexible(header.version);
    in.set_flexible(is_flexible);
    in.tags();
#define SHARED(...)
#define API(number, name, space, ...)                                       \
    if (header.key == ApiKey::name) {                                       \
        check_round_trip<space::Request>(in, header.version, is_flexible);  \
        check_round_trip<space::Response>(in, header.version, is_flexible); \
    }
#include "proto/kafka/messages.def"
}

}  // namespace
}  // namespace asterias::kafka

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    using namespace asterias;
    kafka::check_request(kafka::Reader(Bytes::copy({reinterpret_cast<const char*>(data), size})));
    return 0;
}
