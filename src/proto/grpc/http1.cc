// HTTP/1.1 as a transport: one request at a time, each a stream of its own.
#include <fmt/format.h>

#include "proto/grpc/transport.h"

namespace asterias::grpc {
namespace {

class Http1 final : public Transport {
public:
    explicit Http1(size_t body_bytes_max) : body_bytes_max_(body_bytes_max) {}

    size_t receive(const Bytes& input) override {
        size_t at = 0;
        if (stage_ == Stage::Head) read_head(input, at);
        if (stage_ == Stage::Body) read_body(input, at);
        return stage_ == Stage::Over ? input.size() : at;
    }
    bool is_busy() const override { return stage_ == Stage::Answer; }
    bool is_in_request() const override { return is_in_head_ || stage_ == Stage::Body; }
    size_t held_bytes() const override { return body_.held_bytes(); }
    void consume(StreamId, size_t) override {}

    void answer(StreamId stream, int status, const http::Pairs& fields, Bytes body) override {
        if (!is_open(stream)) return;
        write_head(status, fields, fmt::format("Content-Length: {}\r\n", body.size()));
        if (!wants_only_head_) out_.append(body);
        conclude();
    }
    void begin(StreamId stream, const http::Pairs& fields) override {
        if (!is_open(stream)) return;
        closes_ |= is_old_;
        write_head(200, fields, is_old_ ? "" : "Transfer-Encoding: chunked\r\n");
    }
    void send(StreamId stream, Bytes part) override {
        if (!is_open(stream) || part.empty()) return;
        if (!is_old_) out_.append(fmt::format("{:x}\r\n", part.size()));
        out_.append(part);
        if (!is_old_) out_.append("\r\n");
    }
    void finish(StreamId stream, http::Pairs) override {
        if (!is_open(stream)) return;
        if (!is_old_) out_.append("0\r\n\r\n");
        conclude();
    }
    size_t unsent(StreamId) const override { return out_.size(); }
    size_t unsent() const override { return out_.size(); }

    void write(Chain& out, size_t room) override {
        for (std::string_view piece; room > 0 && out_.front({&piece, 1}) > 0;) {
            piece = piece.substr(0, room);
            out.append(piece);
            room -= piece.size();
            out_.consume(piece.size());
        }
    }
    void shut_down() override {
        closes_ = true;
        if (stage_ == Stage::Body) events_.push_back({Event::Kind::Reset, stream_});
        if (stage_ != Stage::Answer) end();
    }
    bool is_over() const override { return stage_ == Stage::Over && out_.empty(); }

private:
    enum class Stage : uint8_t { Head, Body, Answer, Over };

    bool is_open(StreamId stream) const {
        return stream == stream_ && (stage_ == Stage::Body || stage_ == Stage::Answer);
    }

    void read_head(const Bytes& input, size_t& at) {
        auto head = head_.next(input, at, kHeadBytesMax);
        if (!head) return refuse(head.error());
        is_in_head_ = !*head && at < input.size();
        if (!*head) return;
        stream_ = stream_ == INT32_MAX ? 1 : stream_ + 1;
        stage_ = Stage::Body;
        closes_ = !(*head)->keep_alive;
        is_old_ = (*head)->old_version;
        wants_only_head_ = (*head)->method == "HEAD";
        has_body_ = (*head)->has_body();
        body_ = {**head, body_bytes_max_};
        if (has_body_ && !is_old_ && (*head)->header("expect") &&
            (*head)->length <= body_bytes_max_)
            out_.append("HTTP/1.1 100 Continue\r\n\r\n");
        events_.push_back({Event::Kind::Head, stream_, std::move(**head)});
    }

    void read_body(const Bytes& input, size_t& at) {
        if (has_body_) {
            auto body = body_.next(input, at);
            if (!body) {
                events_.push_back({Event::Kind::Reset, stream_});
                constexpr http::Refusal kTooLong{413, "the body exceeds etcd-json-bytes-max"};
                return refuse(body.error().code == kTooLong.code ? kTooLong : body.error());
            }
            if (!*body) return;
            events_.push_back({.kind = Event::Kind::Data, .stream = stream_, .data = **body});
        }
        body_ = {};
        events_.push_back({Event::Kind::End, stream_});
        stage_ = Stage::Answer;
    }

    void refuse(http::Refusal refusal) {
        closes_ = true;
        write_head(refusal.code, {{"Content-Type", "text/plain"}},
                   fmt::format("Content-Length: {}\r\n", refusal.why.size() + 1));
        out_.append(refusal.why);
        out_.append("\n");
        end();
    }

    // If the body was not read to its end, the start of the next request is unknown.
    void write_head(int status, const http::Pairs& fields, std::string_view framing) {
        closes_ |= stage_ != Stage::Answer;
        std::string head = fmt::format("HTTP/1.1 {} {}\r\n", status, http::reason_of(status));
        for (const auto& [name, value] : fields)
            head += fmt::format("{}: {}\r\n", name, value);
        head += framing;
        head += closes_ ? "Connection: close\r\n\r\n" : "Connection: keep-alive\r\n\r\n";
        out_.append(head);
    }

    void conclude() { closes_ ? end() : void(stage_ = Stage::Head); }
    void end() {
        stage_ = Stage::Over;
        is_in_head_ = false;
        body_ = {};
    }

    const size_t body_bytes_max_;
    Stage stage_ = Stage::Head;
    StreamId stream_ = 0;
    http::HeadReader head_;
    http::BodyReader body_;
    bool is_in_head_ = false, has_body_ = false;
    bool closes_ = false, is_old_ = false, wants_only_head_ = false;
    Chain out_;
};

}  // namespace

std::unique_ptr<Transport> make_http1(size_t body_bytes_max) {
    return std::make_unique<Http1>(body_bytes_max);
}

}  // namespace asterias::grpc
