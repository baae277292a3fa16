#include "service/names/probe.h"

#include "port/net.h"
#include "port/sync.h"
#include "service/names/parts.h"

namespace asterias::names {
namespace {

constexpr Duration kStopLook = seconds(1);  // TCP repeats a lost SYN after this time, too
constexpr size_t kStatusLineBytesMost = 1024, kResponseBytesMost = 64 * 1024;

std::string judge_status_line(std::string_view line) {
    const std::string_view status = line.substr(std::min(line.size(), sizeof "HTTP/1.1"), 3);
    if (!line.starts_with("HTTP/1.") || status.size() != 3 ||
        status.find_first_not_of("0123456789") != status.npos)
        return "the response is not HTTP/1";
    if (status[0] == '2') return "";
    return "status " + std::string(status) + (status[0] == '3' ? "; no redirect is followed" : "");
}

// It reads on behind the status, because a server logs an error if its response is cut off.
class ResponseReader final : public port::ConnectionHandler {
public:
    explicit ResponseReader(port::Shard& shard) : changed(shard) {}

    port::Signal changed;
    std::optional<std::string> verdict;
    bool is_over = false;

private:
    port::Consumed on_data(const Bytes& available) override {
        const std::string_view text = available.view();
        if (!verdict && !text.contains('\n') && text.size() < kStatusLineBytesMost) return {};
        const bool is_interim = !verdict && text.starts_with("HTTP/1.1 1");  // such as Early Hints
        if (is_interim && bytes_ + text.size() < kResponseBytesMost) {
            constexpr std::string_view kEnd = "\r\n\r\n";
            const size_t end = text.find(kEnd);
            if (end == text.npos) return {};
            bytes_ += end + kEnd.size();
            return {end + kEnd.size() + on_data(available.suffix(end + kEnd.size())).bytes, 0};
        }
        if (!verdict) verdict = judge_status_line(text.substr(0, text.find('\n')));
        bytes_ += text.size();
        if (bytes_ >= kResponseBytesMost) on_end_of_stream();
        return {text.size(), 0};
    }
    void on_end_of_stream() override {
        if (!verdict) verdict = "the connection was closed without a response";
        is_over = true;
        changed.notify();
    }
    void on_closed(const Error&) override { on_end_of_stream(); }

    size_t bytes_ = 0;
};

}  // namespace

port::Task<Result<std::string>> probe(port::Shard& shard, InstancePtr instance, const bool& stops) {
    const Check& check = instance->check;
    const port::Address address{instance->address.text(), check.port};
    const Instant deadline = shard.clock().now() + milliseconds(check.timeout_ms);
    const auto left = [&] { return std::min(deadline - shard.clock().now(), kStopLook); };
    const std::string in_time = " within " + std::to_string(check.timeout_ms) + " ms";
    ResponseReader response(shard);
    Result<std::unique_ptr<port::Connection>> made = fail(Errc::Timeout, "");
    while (!made && made.error().code == Errc::Timeout && left() > Duration() && !stops)
        made = co_await shard.net().connect_plain(address, left());
    if (stops) co_return fail(Errc::Closed, "the node is stopping");
    if (!made && made.error().code == Errc::Limit) co_return std::unexpected(made.error());
    if (!made)
        co_return made.error().code == Errc::Timeout ? "no connection" + in_time
                                                     : made.error().context;
    if (check.kind == Check::Kind::Tcp) co_return "";
    (*made)->start(response);
    (*made)->out().append(
        "GET " + check.path + " HTTP/1.1\r\nHost: " + address.describe() +
        "\r\nUser-Agent: asterias-check\r\nAccept: */*\r\nConnection: close\r\n\r\n");
    Alarm alarm(shard, [&response] { response.changed.notify(); });
    while (!response.is_over && left() > Duration() && !stops) {
        alarm.set(left());
        co_await response.changed.wait();
    }
    if (stops) co_return fail(Errc::Closed, "the node is stopping");
    co_return response.verdict.value_or("no response" + in_time);
}

}  // namespace asterias::names
