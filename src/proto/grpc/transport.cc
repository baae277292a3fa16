#include "proto/grpc/transport.h"

#include <algorithm>
#include <map>
#include <nghttp2/nghttp2.h>

#include "base/check.h"
#include "proto/http/server.h"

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
    bool is_in_request() const override {
        return stage_ == Stage::Body || (stage_ == Stage::Head && http_.is_in_head());
    }
    size_t held_bytes() const override { return stage_ == Stage::Body ? http_.held_bytes() : 0; }
    void consume(StreamId, size_t) override {}

    void answer(StreamId stream, int status, const http::Pairs& fields, Bytes body) override {
        if (!is_open(stream)) return;
        write_head(status, fields, body.size());
        http_.send(out_, body);
        conclude();
    }
    void succeed(StreamId, Bytes) override { CHECK(false, "HTTP/1.1 carries no gRPC"); }
    void begin(StreamId stream, const http::Pairs& fields) override {
        if (is_open(stream)) write_head(200, fields, std::nullopt);
    }
    void send(StreamId stream, Bytes part) override {
        if (is_open(stream)) http_.send(out_, part);
    }
    void finish(StreamId stream, http::Pairs) override {
        if (is_open(stream)) conclude();
    }
    size_t unsent(StreamId) const override { return out_.size(); }
    size_t unsent() const override { return out_.size(); }

    bool needs_write() const override { return !out_.empty() || stage_ == Stage::Over; }
    void write(Chain& out, size_t room) override {
        for (std::string_view piece; room > 0 && out_.front({&piece, 1}) > 0;) {
            piece = piece.substr(0, room);
            out.append(piece);
            room -= piece.size();
            out_.consume(piece.size());
        }
    }
    void shut_down() override {
        http_.close();
        if (stage_ == Stage::Body) events_.push_back({Event::Kind::Reset, stream_});
        if (stage_ != Stage::Answer) stage_ = Stage::Over;
    }
    bool is_over() const override { return stage_ == Stage::Over && out_.empty(); }

private:
    enum class Stage : uint8_t { Head, Body, Answer, Over };

    bool is_open(StreamId stream) const {
        return stream == stream_ && (stage_ == Stage::Body || stage_ == Stage::Answer);
    }

    void read_head(const Bytes& input, size_t& at) {
        auto head = http_.read_head(input.view(), at, kHeadBytesMax);
        if (!head) return refuse(head.error());
        if (!*head) return;
        stream_ = stream_ == INT32_MAX ? 1 : stream_ + 1;
        stage_ = Stage::Body;
        if ((*head)->has_body() && (*head)->length <= body_bytes_max_) http_.send_continue(out_);
        events_.push_back({Event::Kind::Head,
                           stream_,
                           {std::move((*head)->method), std::move((*head)->path), false,
                            std::move((*head)->fields), std::move((*head)->query_text)}});
    }

    void read_body(const Bytes& input, size_t& at) {
        if (!http_.has_read_body()) {
            const auto body = http_.read_body(input.view(), at, body_bytes_max_);
            if (!body) {
                events_.push_back({Event::Kind::Reset, stream_});
                constexpr http::Refusal kTooLong{413, "the body exceeds etcd-json-bytes-max"};
                return refuse(body.error().code == kTooLong.code ? kTooLong : body.error());
            }
            if (!*body) return;
            events_.push_back({.kind = Event::Kind::Data, .stream = stream_, .data = **body});
        }
        events_.push_back({Event::Kind::End, stream_});
        stage_ = Stage::Answer;
    }

    void refuse(http::Refusal refusal) {
        const std::string text = std::string(refusal.why) + "\n";
        write_head(refusal.code, {{"Content-Type", "text/plain"}}, text.size());
        http_.send(out_, text);
        conclude();
    }

    void write_head(int status, const http::Pairs& fields, std::optional<uint64_t> length) {
        std::string head;
        http::put_status(head, status, http::reason_of(status));
        for (const auto& [name, value] : fields)
            http::put_header(head, name, value);
        http_.begin_response(out_, head, status, length);
    }

    void conclude() {
        http_.end_response(out_);
        stage_ = http_.closes() ? Stage::Over : Stage::Head;
    }

    const size_t body_bytes_max_;
    Stage stage_ = Stage::Head;
    StreamId stream_ = 0;
    http::ServerConnection http_{http::ServerConnection::KeepAlive::ToAllClients};
    Chain out_;
};

constexpr int32_t kConnectionWindowBytes = 4 * 1024 * 1024;
constexpr size_t kFieldOverheadBytes = 32;  // RFC 9113, section 6.5.2
constexpr size_t kCallEvents = 3;           // Head, Data and End
constexpr std::string_view kContentType = "application/grpc";

std::string_view text_of(const uint8_t* bytes, size_t size) {
    return {reinterpret_cast<const char*>(bytes), size};
}

// nghttp2 does not change the texts, and copies them unless the flags say otherwise.
nghttp2_nv field_of(std::string_view name, std::string_view value,
                    uint8_t flags = NGHTTP2_NV_FLAG_NONE) {
    const auto bytes = [](std::string_view text) {
        return reinterpret_cast<uint8_t*>(const_cast<char*>(text.data()));
    };
    return {bytes(name), bytes(value), name.size(), value.size(), flags};
}

// Requires: both texts are literals.
nghttp2_nv constant_field(std::string_view name, std::string_view value) {
    return field_of(name, value, NGHTTP2_NV_FLAG_NO_COPY_NAME | NGHTTP2_NV_FLAG_NO_COPY_VALUE);
}

bool is_usual_field(std::string_view name) {
    return name == "te" || name == "user-agent" || name == "grpc-timeout" ||
           name == "grpc-accept-encoding" || name == "accept-encoding";
}

std::vector<nghttp2_nv> fields_of(std::string_view status, const http::Pairs& pairs) {
    std::vector<nghttp2_nv> fields;
    fields.reserve(pairs.size() + 1);
    if (!status.empty()) fields.push_back(field_of(":status", status));
    for (const auto& [name, value] : pairs)
        fields.push_back(field_of(name, value));
    return fields;
}

class Http2 final : public Transport {
public:
    Http2();
    Http2(const Http2&) = delete;
    ~Http2() override { nghttp2_session_del(session_); }

    size_t receive(const Bytes& input) override {
        if (is_broken_) return input.size();
        input_ = &input;
        events_.reserve(kCallEvents);
        const auto taken = nghttp2_session_mem_recv(session_, input.data(), input.size());
        input_ = nullptr;
        if (taken < 0) break_off();
        return input.size();
    }
    bool is_busy() const override { return false; }
    bool is_in_request() const override { return !has_settings_ || head_stream_ != 0; }
    size_t held_bytes() const override { return 0; }
    void consume(StreamId id, size_t bytes) override {
        if (open(id)) nghttp2_session_consume_stream(session_, id, bytes);
    }

    void answer(StreamId id, int status, const http::Pairs& fields, Bytes body) override {
        Stream* stream = open(id);
        if (!stream) return;
        if (stream->wants_only_head) body = {};
        respond(id, fields_of(std::to_string(status), fields), !body.empty());
        send(id, std::move(body));
        stream->is_finished = true;
    }
    void succeed(StreamId id, Bytes message) override {
        Stream* stream = open(id);
        if (!stream) return;
        const nghttp2_nv fields[] = {constant_field(":status", "200"),
                                     constant_field("content-type", kContentType)};
        respond(id, fields, true);
        stream->unsent += message.size();
        unsent_ += message.size();
        stream->parts.push_back(std::move(message));
        stream->is_finished = stream->has_succeeded = true;
    }
    void begin(StreamId id, const http::Pairs& fields) override {
        if (open(id)) respond(id, fields_of("200", fields), true);
    }
    void send(StreamId id, Bytes part) override {
        Stream* stream = open(id);
        if (!stream || part.empty()) return;
        stream->unsent += part.size();
        unsent_ += part.size();
        stream->parts.push_back(std::move(part));
        resume(id, *stream);
    }
    void finish(StreamId id, http::Pairs trailers) override {
        Stream* stream = open(id);
        if (!stream) return;
        stream->is_finished = true;
        stream->trailers = std::move(trailers);
        resume(id, *stream);
    }
    size_t unsent(StreamId id) const override {
        const auto found = streams_.find(id);
        return found == streams_.end() ? 0 : found->second.unsent;
    }
    size_t unsent() const override { return unsent_; }

    bool needs_write() const override {
        return is_broken_ || nghttp2_session_want_write(session_) ||
               !nghttp2_session_want_read(session_);
    }
    void write(Chain& out, size_t room) override {
        for (size_t written = 0; written < room;) {
            const uint8_t* bytes = nullptr;
            const auto size = nghttp2_session_mem_send(session_, &bytes);
            if (size < 0) is_broken_ = true;
            if (size <= 0) return;
            out.append(text_of(bytes, static_cast<size_t>(size)));
            written += static_cast<size_t>(size);
        }
    }
    void shut_down() override {
        nghttp2_submit_goaway(session_, NGHTTP2_FLAG_NONE,
                              nghttp2_session_get_last_proc_stream_id(session_), NGHTTP2_NO_ERROR,
                              nullptr, 0);
    }
    bool is_over() const override {
        return is_broken_ ||
               (!nghttp2_session_want_read(session_) && !nghttp2_session_want_write(session_));
    }

private:
    struct Stream {
        std::vector<Bytes> parts{};  // from `sent_parts` on they are unsent
        size_t sent_parts = 0, unsent = 0;
        http::Pairs trailers{};
        bool wants_only_head = false, has_succeeded = false;
        bool is_deferred = false, is_finished = false, has_ended = false;
    };

    static Http2& self(void* user) { return *static_cast<Http2*>(user); }
    static nghttp2_session_callbacks* new_callbacks();

    Stream* open(StreamId id) {
        const auto found = streams_.find(id);
        return found == streams_.end() || found->second.is_finished ? nullptr : &found->second;
    }
    void break_off() {
        nghttp2_session_terminate_session(session_, NGHTTP2_PROTOCOL_ERROR);
        is_broken_ = true;
    }
    void resume(StreamId id, Stream& stream) {
        if (std::exchange(stream.is_deferred, false)) nghttp2_session_resume_data(session_, id);
    }
    void respond(StreamId id, std::span<const nghttp2_nv> fields, bool has_body);
    ssize_t fill(StreamId id, std::span<uint8_t> room, uint32_t& flags);

    int on_begin_head(const nghttp2_frame& frame);
    int on_field(StreamId id, std::string_view name, std::string_view value);
    int on_frame(const nghttp2_frame& frame);
    int on_data(StreamId id, const uint8_t* bytes, size_t size);
    int on_sent(const nghttp2_frame& frame);
    int on_close(StreamId id);

    nghttp2_session* session_ = nullptr;
    const Bytes* input_ = nullptr;  // during receive()
    std::map<StreamId, Stream> streams_;
    Head head_;                 // that is being read
    StreamId head_stream_ = 0;  // its stream, or 0
    size_t head_bytes_ = 0, unsent_ = 0;
    bool has_settings_ = false, is_broken_ = false;
};

nghttp2_session_callbacks* Http2::new_callbacks() {
    nghttp2_session_callbacks* all = nullptr;
    CHECK(nghttp2_session_callbacks_new(&all) == 0, "there is memory for callbacks");
    nghttp2_session_callbacks_set_on_begin_headers_callback(
        all, [](nghttp2_session*, const nghttp2_frame* frame, void* user) {
            return self(user).on_begin_head(*frame);
        });
    nghttp2_session_callbacks_set_on_header_callback(
        all, [](nghttp2_session*, const nghttp2_frame* frame, const uint8_t* name, size_t name_size,
                const uint8_t* value, size_t value_size, uint8_t, void* user) {
            return self(user).on_field(frame->hd.stream_id, text_of(name, name_size),
                                       text_of(value, value_size));
        });
    nghttp2_session_callbacks_set_on_frame_recv_callback(
        all, [](nghttp2_session*, const nghttp2_frame* frame, void* user) {
            return self(user).on_frame(*frame);
        });
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(
        all, [](nghttp2_session*, uint8_t, int32_t id, const uint8_t* bytes, size_t size,
                void* user) { return self(user).on_data(id, bytes, size); });
    nghttp2_session_callbacks_set_on_frame_send_callback(
        all, [](nghttp2_session*, const nghttp2_frame* frame, void* user) {
            return self(user).on_sent(*frame);
        });
    nghttp2_session_callbacks_set_on_stream_close_callback(
        all,
        [](nghttp2_session*, int32_t id, uint32_t, void* user) { return self(user).on_close(id); });
    return all;
}

Http2::Http2() {
    nghttp2_option* option = nullptr;
    CHECK(nghttp2_option_new(&option) == 0, "there is memory for options");
    nghttp2_option_set_no_auto_window_update(option, 1);
    nghttp2_option_set_no_closed_streams(option, 1);
    // Some clients of etcd send an :authority that these checks refuse.
    nghttp2_option_set_no_http_messaging(option, 1);
    // This limiter asks the clock. The owner's budgets bound the work of streams that were reset.
    nghttp2_option_set_stream_reset_rate_limit(option, uint64_t{1} << 62, 0);
    nghttp2_session_callbacks* callbacks = new_callbacks();
    const int failed = nghttp2_session_server_new2(&session_, callbacks, this, option);
    nghttp2_session_callbacks_del(callbacks);
    nghttp2_option_del(option);
    CHECK(failed == 0, "there is memory for a session");
    const nghttp2_settings_entry settings[] = {
        {NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS, kStreamsMax},
        {NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, kStreamWindowBytes},
        {NGHTTP2_SETTINGS_MAX_HEADER_LIST_SIZE, kHeadBytesMax}};
    nghttp2_submit_settings(session_, NGHTTP2_FLAG_NONE, settings, std::size(settings));
    nghttp2_session_set_local_window_size(session_, NGHTTP2_FLAG_NONE, 0, kConnectionWindowBytes);
}

void Http2::respond(StreamId id, std::span<const nghttp2_nv> fields, bool has_body) {
    nghttp2_data_provider body{};
    body.read_callback = [](nghttp2_session*, int32_t stream, uint8_t* room, size_t size,
                            uint32_t* flags, nghttp2_data_source*,
                            void* user) { return self(user).fill(stream, {room, size}, *flags); };
    if (nghttp2_submit_response(session_, id, fields.data(), fields.size(),
                                has_body ? &body : nullptr) != 0)
        break_off();
}

ssize_t Http2::fill(StreamId id, std::span<uint8_t> room, uint32_t& flags) {
    const auto found = streams_.find(id);
    if (found == streams_.end()) return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE;
    Stream& stream = found->second;
    size_t filled = 0;
    while (filled < room.size() && stream.sent_parts < stream.parts.size()) {
        Bytes& part = stream.parts[stream.sent_parts];
        const size_t count = std::min(part.size(), room.size() - filled);
        std::memcpy(room.data() + filled, part.data(), count);
        filled += count;
        part = count == part.size() ? Bytes() : part.suffix(count);
        stream.sent_parts += part.empty();
    }
    if (2 * stream.sent_parts >= stream.parts.size()) {
        const auto sent = static_cast<std::ptrdiff_t>(std::exchange(stream.sent_parts, 0));
        stream.parts.erase(stream.parts.begin(), stream.parts.begin() + sent);
    }
    stream.unsent -= filled;
    unsent_ -= filled;
    if (stream.unsent == 0 && stream.is_finished) {
        flags |= NGHTTP2_DATA_FLAG_EOF;
        if (stream.has_succeeded) {
            flags |= NGHTTP2_DATA_FLAG_NO_END_STREAM;
            const nghttp2_nv status = constant_field("grpc-status", "0");
            nghttp2_submit_trailer(session_, id, &status, 1);
        } else if (!stream.trailers.empty()) {
            flags |= NGHTTP2_DATA_FLAG_NO_END_STREAM;
            const std::vector<nghttp2_nv> fields = fields_of({}, stream.trailers);
            nghttp2_submit_trailer(session_, id, fields.data(), fields.size());
        }
    } else if (filled == 0) {
        stream.is_deferred = true;
        return NGHTTP2_ERR_DEFERRED;
    }
    return static_cast<ssize_t>(filled);
}

int Http2::on_begin_head(const nghttp2_frame& frame) {
    if (frame.hd.type != NGHTTP2_HEADERS || frame.headers.cat != NGHTTP2_HCAT_REQUEST) return 0;
    head_.method.clear();
    head_.path.clear();
    head_.query.clear();
    head_.is_grpc = false;
    head_.fields.clear();
    head_stream_ = frame.hd.stream_id;
    head_bytes_ = 0;
    return 0;
}

int Http2::on_field(StreamId id, std::string_view name, std::string_view value) {
    if (id != head_stream_) return 0;  // a trailer
    head_bytes_ += name.size() + value.size() + kFieldOverheadBytes;
    if (head_bytes_ > kHeadBytesMax) {
        head_stream_ = 0;
        return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE;
    }
    if (name == ":method")
        head_.method = value;
    else if (name == ":path")
        head_.set_target(value);
    else if (name == "content-type")
        head_.is_grpc = value.starts_with(kContentType);
    else if (!name.starts_with(':') && !is_usual_field(name))
        head_.fields.emplace_back(name, value);
    return 0;
}

int Http2::on_frame(const nghttp2_frame& frame) {
    const StreamId id = frame.hd.stream_id;
    if (frame.hd.type == NGHTTP2_SETTINGS) has_settings_ = true;
    if (frame.hd.type != NGHTTP2_HEADERS && frame.hd.type != NGHTTP2_DATA) return 0;
    if (id == head_stream_) {
        head_stream_ = 0;
        if (head_.method.empty() || head_.path.empty())
            return nghttp2_submit_rst_stream(session_, 0, id, NGHTTP2_PROTOCOL_ERROR);
        streams_[id].wants_only_head = head_.method == "HEAD";
        events_.push_back({Event::Kind::Head, id, std::move(head_)});
    }
    const auto found = streams_.find(id);
    if (found == streams_.end() || !(frame.hd.flags & NGHTTP2_FLAG_END_STREAM)) return 0;
    found->second.has_ended = true;
    if (!found->second.is_finished) events_.push_back({Event::Kind::End, id});
    return 0;
}

// One stream that waits must not stop the others, so the connection's window opens at once.
int Http2::on_data(StreamId id, const uint8_t* bytes, size_t size) {
    if (open(id))
        events_.push_back(
            {.kind = Event::Kind::Data,
             .stream = id,
             .data = input_->slice(static_cast<size_t>(bytes - input_->data()), size)});
    return nghttp2_session_consume_connection(session_, size);
}

// An answer that is complete before its request frees the stream (RFC 9113, section 8.1).
int Http2::on_sent(const nghttp2_frame& frame) {
    const bool ends = (frame.hd.type == NGHTTP2_HEADERS || frame.hd.type == NGHTTP2_DATA) &&
                      frame.hd.flags & NGHTTP2_FLAG_END_STREAM;
    const auto found = ends ? streams_.find(frame.hd.stream_id) : streams_.end();
    if (found == streams_.end() || found->second.has_ended) return 0;
    return nghttp2_submit_rst_stream(session_, 0, found->first, NGHTTP2_NO_ERROR);
}

int Http2::on_close(StreamId id) {
    if (id == head_stream_) head_stream_ = 0;
    const auto found = streams_.find(id);
    if (found == streams_.end()) return 0;
    if (!found->second.is_finished) events_.push_back({Event::Kind::Reset, id});
    unsent_ -= found->second.unsent;
    streams_.erase(found);
    return 0;
}

}  // namespace

// The HTTP/1.1 transport. It serves one request at a time, and each request is a new stream.

std::unique_ptr<Transport> make_http1(size_t body_bytes_max) {
    return std::make_unique<Http1>(body_bytes_max);
}

// HTTP/2 as a transport. nghttp2 has the frames, HPACK and flow control.

std::optional<bool> is_http2(std::string_view first) {
    constexpr std::string_view kStart = "PRI ";
    if (first.size() < kStart.size() && kStart.starts_with(first)) return std::nullopt;
    return first.starts_with(kStart);
}

std::unique_ptr<Transport> make_http2() { return std::make_unique<Http2>(); }

}  // namespace asterias::grpc
