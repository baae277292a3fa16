#include "proto/http2/endpoint.h"

#include <algorithm>
#include <array>
#include <nghttp2/nghttp2.h>

#include "base/ascii.h"
#include "base/check.h"
#include "proto/http/request.h"

namespace asterias::http2 {
namespace {

using http::Known;

constexpr std::string_view kChunked = "\r\ntransfer-encoding: chunked";

bool is_of_connection(Known known, std::string_view value) {
    return http::is_framing(known) && known != Known::ContentLength && known != Known::Expect &&
           !(known == Known::Te && http::is_named(value, "trailers"));
}

// `rest` is a part of `text`.
void add_lines(std::vector<http::Field>& fields, std::string& text, std::string_view rest) {
    fields.reserve(16);
    while (!rest.empty()) {
        std::string_view line = http::cut(rest, "\r\n");
        char* const first = text.data() + (line.data() - text.data());
        const std::string_view name = http::cut(line, ":"), value = http::trimmed(line);
        std::ranges::transform(name, first, lower_letter);
        const Known known = http::known_field(name);
        if (!is_of_connection(known, value)) fields.push_back({name, value, known});
    }
}

constexpr size_t kFrameHeaderBytes = 9;
constexpr int32_t kClientWindowBytes = 16 * 1024 * 1024;
constexpr size_t kFullBytes = kWindowBytes / 2;
// HPACK lets a few bytes stand for a long head, so receive() counts work in decoded bytes.
constexpr size_t kWorkMax = 1024 * 1024, kWorkOfFrame = 256, kWorkOfHead = 2048;

std::string_view text_of(const uint8_t* bytes, size_t size) {
    return {reinterpret_cast<const char*>(bytes), size};
}

// nghttp2 copies the texts, and does not change them.
std::vector<nghttp2_nv> pairs_of(const std::vector<http::Field>& fields) {
    const auto bytes = [](std::string_view text) {
        return reinterpret_cast<uint8_t*>(const_cast<char*>(text.data()));
    };
    std::vector<nghttp2_nv> pairs;
    pairs.reserve(fields.size());
    for (const http::Field& field : fields)
        pairs.push_back({bytes(field.name), bytes(field.value), field.name.size(),
                         field.value.size(), NGHTTP2_NV_FLAG_NONE});
    return pairs;
}

bool ends_stream(const nghttp2_frame_hd& header) {
    return (header.type == NGHTTP2_HEADERS || header.type == NGHTTP2_DATA) &&
           header.flags & NGHTTP2_FLAG_END_STREAM;
}

// These return views of `text`, whose names they change to lower case. They leave out the headers
// that belong to a connection of HTTP/1.1. Requires: each line is well formed and ends in CR LF.
std::vector<http::Field> request_fields(std::string& text, bool is_encrypted) {
    std::string_view rest = text, line = http::cut(rest, "\r\n");
    const std::string_view method = http::cut(line, " "), path = line.substr(0, line.rfind(' '));
    std::vector<http::Field> fields{
        {":method", method}, {":scheme", is_encrypted ? "https" : "http"}, {":path", path}};
    add_lines(fields, text, rest);
    const auto host = std::ranges::find(fields, Known::Host, &http::Field::known);
    if (host == fields.end()) return fields;
    host->name = ":authority";
    std::rotate(fields.begin() + 3, host, host + 1);
    return fields;
}

std::vector<http::Field> response_fields(std::string& text) {
    std::string_view rest = text, line = http::cut(rest, "\r\n");
    http::cut(line, " ");
    std::vector<http::Field> fields{{":status", http::cut(line, " ")}};
    add_lines(fields, text, rest);
    return fields;
}

std::vector<http::Field> trailer_fields(std::string& text) {
    std::vector<http::Field> fields;
    add_lines(fields, text, text);
    return fields;
}

}  // namespace

void FieldReader::clear() {
    for (std::string* text : {&method_, &path_, &status_, &cookies_, &lines_})
        text->clear();
    authority_.reset();
    has_length_ = false;
}

bool FieldReader::add(std::string_view name, std::string_view value) {
    if (!http::is_header_value(value)) return false;
    if (name == ":method") {
        method_ = value;
    } else if (name == ":path") {
        path_ = value;
    } else if (name == ":status") {
        status_ = value;
    } else if (name == ":authority" || name == "host") {
        if (authority_ && !http::is_named(value, http::lower(*authority_))) return false;
        authority_ = value;
    } else if (name == "cookie") {
        cookies_.append(cookies_.empty() ? "\r\ncookie: " : "; ").append(value);
    } else if (name != ":scheme") {
        const Known known = http::known_field(name);
        if (!http::is_token(name) || is_of_connection(known, value)) return false;
        has_length_ = has_length_ || known == Known::ContentLength;
        lines_.append("\r\n").append(name).append(": ").append(value);
    }
    return true;
}

std::optional<std::string> FieldReader::request(bool has_body) const {
    const bool has_target = method_ == "CONNECT" || path_ == "*" || http::is_origin_target(path_);
    if (!http::is_token(method_) || !authority_ || !has_target) return std::nullopt;
    std::string head;
    head.reserve(path_.size() + lines_.size() + cookies_.size() + 128);
    head.append(method_).append(" ").append(method_ == "CONNECT" ? "*" : path_);
    head.append(" HTTP/1.1\r\nhost: ").append(*authority_).append(lines_).append(cookies_);
    if (has_body && !has_length_) head += kChunked;
    return head;
}

std::optional<std::string> FieldReader::response() const {
    const uint64_t number = status_.size() == 3 ? http::number_of(status_).value_or(0) : 0;
    const auto status = static_cast<int>(number);
    if (status < 100 || status == 101) return std::nullopt;
    std::string head = "HTTP/1.1 ";
    head.append(status_).append(" ").append(http::reason_of(status));
    head.append(lines_).append(cookies_);
    if (status >= 200 && http::has_body(status) && !has_length_) head += kChunked;
    return head;
}

std::string FieldReader::trailers() const {
    return lines_.empty() ? std::string() : lines_.substr(2) + "\r\n";
}

struct Endpoint::Callbacks {
    static Endpoint& self(void* user) { return *static_cast<Endpoint*>(user); }

    static nghttp2_data_provider body() {
        nghttp2_data_provider provider{};
        provider.read_callback = [](nghttp2_session*, int32_t id, uint8_t* room, size_t size,
                                    uint32_t* flags, nghttp2_data_source*, void* user) {
            return static_cast<ssize_t>(self(user).fill(id, {room, size}, *flags));
        };
        return provider;
    }

    static int on_frame(nghttp2_session*, const nghttp2_frame* frame, void* user) {
        Endpoint& own = self(user);
        const nghttp2_frame_hd& header = frame->hd;
        if (header.type == NGHTTP2_HEADERS)
            own.on_fields(header.stream_id, ends_stream(header));
        else if (ends_stream(header))
            own.on_end(header.stream_id, {});
        else if (header.type == NGHTTP2_SETTINGS)
            own.has_settings_ = true;
        else if (header.type == NGHTTP2_GOAWAY && own.role_ == Role::Client)
            own.is_going_away_ = true;
        else if (header.type == NGHTTP2_PING && header.flags & NGHTTP2_FLAG_ACK &&
                 own.is_announced_)
            own.shut_down();
        return 0;
    }

    static nghttp2_session_callbacks* make() {
        nghttp2_session_callbacks* all = nullptr;
        CHECK(nghttp2_session_callbacks_new(&all) == 0, "there is memory for callbacks");
        nghttp2_session_callbacks_set_on_begin_headers_callback(
            all, [](nghttp2_session*, const nghttp2_frame*, void* user) {
                self(user).fields_.clear();
                self(user).head_bytes_ = 0;
                self(user).work_ += kWorkOfHead;
                return 0;
            });
        nghttp2_session_callbacks_set_on_header_callback(
            all, [](nghttp2_session* session, const nghttp2_frame* frame, const uint8_t* name,
                    size_t name_size, const uint8_t* value, size_t size, uint8_t, void* user) {
                const int failure =
                    self(user).on_field(text_of(name, name_size), text_of(value, size));
                if (failure != 0)
                    nghttp2_submit_rst_stream(session, 0, frame->hd.stream_id,
                                              NGHTTP2_PROTOCOL_ERROR);
                return failure;
            });
        nghttp2_session_callbacks_set_on_frame_recv_callback(all, on_frame);
        nghttp2_session_callbacks_set_on_data_chunk_recv_callback(
            all, [](nghttp2_session* session, uint8_t, int32_t id, const uint8_t* bytes,
                    size_t size, void* user) {
                self(user).on_data(id, bytes, size);
                if (self(user).role_ == Role::Server) return 0;
                return nghttp2_session_consume_connection(session, size);
            });
        nghttp2_session_callbacks_set_on_frame_send_callback(
            all, [](nghttp2_session* session, const nghttp2_frame* frame, void* user) {
                if (ends_stream(frame->hd)) self(user).on_sent_end(frame->hd.stream_id);
                // A PING that is submitted together with the announcement would overtake it.
                if (frame->hd.type == NGHTTP2_GOAWAY && !self(user).is_going_away_ &&
                    self(user).is_announced_)
                    nghttp2_submit_ping(session, NGHTTP2_FLAG_NONE, nullptr);
                return 0;
            });
        nghttp2_session_callbacks_set_on_stream_close_callback(
            all, [](nghttp2_session*, int32_t id, uint32_t code, void* user) {
                self(user).on_close(id, code);
                return 0;
            });
        return all;
    }
};

Endpoint::Endpoint(Role role, size_t head_bytes_max)
    : role_(role), head_bytes_max_(head_bytes_max) {
    const bool is_server = role == Role::Server;
    nghttp2_option* option = nullptr;
    CHECK(nghttp2_option_new(&option) == 0, "there is memory for options");
    nghttp2_option_set_no_auto_window_update(option, 1);
    nghttp2_option_set_no_closed_streams(option, 1);
    // The owner has bounded the heads that it sends. nghttp2 rounds this number up, so SIZE_MAX
    // would wrap around and allow only one frame.
    nghttp2_option_set_max_send_header_block_length(option, INT32_MAX);
    // Servers of gRPC send a grpc-message that ends in a blank. Such blanks are trimmed later.
    nghttp2_option_set_no_rfc9113_leading_and_trailing_ws_validation(option, 1);
    // This limiter asks the clock. kResetsMax takes its place.
    nghttp2_option_set_stream_reset_rate_limit(option, uint64_t{1} << 62, 0);
    nghttp2_session_callbacks* callbacks = Callbacks::make();
    const int failed = (is_server ? nghttp2_session_server_new2 : nghttp2_session_client_new2)(
        &session_, callbacks, this, option);
    nghttp2_session_callbacks_del(callbacks);
    nghttp2_option_del(option);
    CHECK(failed == 0, "there is memory for a session");
    const nghttp2_settings_entry settings[] = {
        is_server ? nghttp2_settings_entry{NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS, kStreamsMax}
                  : nghttp2_settings_entry{NGHTTP2_SETTINGS_ENABLE_PUSH, 0},
        {NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, kWindowBytes}};
    nghttp2_submit_settings(session_, NGHTTP2_FLAG_NONE, settings, std::size(settings));
    if (is_server)
        frame_left_ = kPreface.size();
    else
        nghttp2_session_set_local_window_size(session_, NGHTTP2_FLAG_NONE, 0, kClientWindowBytes);
}

Endpoint::~Endpoint() { nghttp2_session_del(session_); }

Endpoint::Stream* Endpoint::find(StreamId id) {
    const auto found = streams_.find(id);
    return found == streams_.end() ? nullptr : &found->second;
}

// nghttp2 gets one frame at a time, so that the bounds are checked between any two frames.
Endpoint::Received Endpoint::receive(const Bytes& input) {
    Received done;
    input_ = &input;
    work_ = 0;
    while (done.bytes < input.size() && !is_broken_) {
        const std::string_view rest = input.view().substr(done.bytes);
        if (frame_left_ == 0) {
            done.is_tired = work_ > kWorkMax;
            if (done.is_tired || rest.size() < kFrameHeaderBytes || !begin_frame(rest)) break;
        }
        const size_t size = std::min(frame_left_, rest.size());
        if (nghttp2_session_mem_recv(session_, input.data() + done.bytes, size) < 0)
            break_off(NGHTTP2_PROTOCOL_ERROR);
        done.bytes += size;
        frame_left_ -= size;
        if (frame_left_ == 0 && is_last_of_head_) is_in_head_ = false;
    }
    input_ = nullptr;
    if (is_broken_) done.bytes = input.size();
    return done;
}

// Returns false if the peer floods the connection.
bool Endpoint::begin_frame(std::string_view header) {
    const auto byte = [header](size_t i) { return size_t{static_cast<uint8_t>(header[i])}; };
    const size_t length = byte(0) << 16 | byte(1) << 8 | byte(2), type = byte(3);
    frame_left_ = kFrameHeaderBytes + length;
    is_in_head_ = type == NGHTTP2_HEADERS || type == NGHTTP2_CONTINUATION;
    is_last_of_head_ = byte(4) & NGHTTP2_FLAG_END_HEADERS;
    // Each setting may change the window of every stream.
    work_ += kWorkOfFrame + (type == NGHTTP2_SETTINGS ? length * streams_.size() : 0);
    idle_frames_ += type != NGHTTP2_PING;
    if (std::max(idle_frames_, nghttp2_session_get_outbound_queue_size(session_)) > kIdleFramesMax)
        break_off(NGHTTP2_ENHANCE_YOUR_CALM);
    return !is_broken_;
}

// A head that is too long is read on for a while, so that its sender can get status 431.
int Endpoint::on_field(std::string_view name, std::string_view value) {
    const size_t size = name.size() + value.size() + 4;
    head_bytes_ += size;
    work_ += size;
    const bool goes_on = head_bytes_ <= head_bytes_max_ ? fields_.add(name, value)
                                                        : head_bytes_ <= 2 * head_bytes_max_;
    return goes_on ? 0 : NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE;
}

void Endpoint::on_fields(StreamId id, bool is_last) {
    const auto refuse = [&] { nghttp2_submit_rst_stream(session_, 0, id, NGHTTP2_PROTOCOL_ERROR); };
    const bool is_long = head_bytes_ > head_bytes_max_;
    Stream* stream = find(id);
    if (stream && stream->has_head) return is_long ? refuse() : on_end(id, fields_.trailers());
    if (!stream && (role_ == Role::Client || id <= last_request_)) return;
    // nghttp2 takes new streams until the GOAWAY has left, although that frame excludes them.
    if (!stream && is_going_away_) {
        nghttp2_submit_rst_stream(session_, 0, id, NGHTTP2_REFUSED_STREAM);
        return;
    }
    auto head = is_long                 ? std::optional(std::string())
                : role_ == Role::Server ? fields_.request(!is_last)
                                        : fields_.response();
    if (!head) return refuse();
    if (!stream) stream = &streams_[last_request_ = id];
    stream->has_head = role_ == Role::Server || !head->starts_with("HTTP/1.1 1");
    idle_frames_ = 0;
    events_.push_back({Event::Kind::Head, id, std::move(*head)});
    if (is_last) on_end(id, {});
}

void Endpoint::on_data(StreamId id, const uint8_t* bytes, size_t size) {
    if (size > 0) idle_frames_ = 0;
    if (is_open(id))
        events_.push_back(
            {.kind = Event::Kind::Data,
             .stream = id,
             .data = input_->slice(static_cast<size_t>(bytes - input_->data()), size)});
}

void Endpoint::on_end(StreamId id, std::string trailers) {
    Stream* stream = find(id);
    if (!stream) return;
    stream->has_received = true;
    events_.push_back({Event::Kind::End, id, std::move(trailers)});
}

// A response that is complete before its request frees the stream (RFC 9113, section 8.1).
void Endpoint::on_sent_end(StreamId id) {
    idle_frames_ = 0;
    Stream* stream = find(id);
    if (!stream) return;
    stream->has_sent = true;
    if (role_ == Role::Server && !stream->has_received)
        nghttp2_submit_rst_stream(session_, 0, id, NGHTTP2_NO_ERROR);
}

// A reset counts whichever side has sent it, because a client can provoke one by a wrong frame.
void Endpoint::on_close(StreamId id, uint32_t code) {
    const Stream* stream = find(id);
    if (stream && stream->has_sent)
        resets_ -= resets_ > 0;
    else if (role_ == Role::Server && ++resets_ > kResetsMax)
        go_away(NGHTTP2_ENHANCE_YOUR_CALM);
    if (streams_.erase(id) > 0)
        events_.push_back({.kind = Event::Kind::Closed, .stream = id, .code = Code{code}});
}

void Endpoint::take_events(std::vector<Event>& to) {
    to.clear();
    to.swap(events_);
}

void Endpoint::release(StreamId id, size_t bytes) {
    if (is_open(id)) nghttp2_session_consume_stream(session_, id, bytes);
}

size_t Endpoint::window() const {
    return static_cast<size_t>(std::max(0, nghttp2_session_get_local_window_size(session_)));
}

void Endpoint::widen(size_t bytes) {
    nghttp2_submit_window_update(session_, NGHTTP2_FLAG_NONE, 0, static_cast<int32_t>(bytes));
}

StreamId Endpoint::request(std::string head, bool is_encrypted, bool has_body) {
    const auto pairs = pairs_of(request_fields(head, is_encrypted));
    const nghttp2_data_provider body = Callbacks::body();
    const StreamId id = nghttp2_submit_request(session_, nullptr, pairs.data(), pairs.size(),
                                               has_body ? &body : nullptr, nullptr);
    CHECK(id > 0, "a connection with capacity has a stream ID left");
    streams_[id].is_ended = !has_body;
    return id;
}

void Endpoint::send_interim(StreamId id, std::string head) {
    if (!is_open(id)) return;
    const auto pairs = pairs_of(response_fields(head));
    nghttp2_submit_headers(session_, NGHTTP2_FLAG_NONE, id, nullptr, pairs.data(), pairs.size(),
                           nullptr);
}

void Endpoint::respond(StreamId id, std::string head) {
    Stream* stream = find(id);
    if (!stream) return;
    stream->head = std::move(head);
    responses_.push_back(id);
}

void Endpoint::submit_responses() {
    const nghttp2_data_provider body = Callbacks::body();
    for (const StreamId id : responses_) {
        Stream* stream = find(id);
        if (!stream || stream->is_reset) continue;
        std::string head = std::move(stream->head);
        const auto pairs = pairs_of(response_fields(head));
        const bool is_all = stream->is_ended && stream->body.empty() && stream->trailers.empty();
        if (nghttp2_submit_response(session_, id, pairs.data(), pairs.size(),
                                    is_all ? nullptr : &body) != 0)
            break_off(NGHTTP2_INTERNAL_ERROR);
    }
    responses_.clear();
}

// A small piece is copied, because sharing it would keep a whole read buffer alive.
void Endpoint::send(StreamId id, const Bytes& piece) {
    Stream* stream = find(id);
    if (!stream || stream->is_ended) return;
    piece.size() >= Chain::kChunkBytes ? stream->body.append(piece)
                                       : stream->body.append(piece.view());
    stream->was_full = stream->was_full || stream->body.size() > kFullBytes;
    resume(id, *stream);
}

void Endpoint::end(StreamId id, std::string trailers) {
    Stream* stream = find(id);
    if (!stream || std::exchange(stream->is_ended, true)) return;
    stream->trailers = std::move(trailers);
    resume(id, *stream);
}

void Endpoint::resume(StreamId id, Stream& stream) {
    if (std::exchange(stream.is_deferred, false)) nghttp2_session_resume_data(session_, id);
}

void Endpoint::reset(StreamId id, Code code) {
    Stream* stream = find(id);
    if (!stream) return;
    stream->head.clear();
    stream->body.clear();
    stream->is_ended = stream->is_reset = true;
    nghttp2_submit_rst_stream(session_, 0, id, std::to_underlying(code));
}

int64_t Endpoint::fill(StreamId id, std::span<uint8_t> room, uint32_t& flags) {
    Stream* stream = find(id);
    if (!stream || stream->is_reset) return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE;
    size_t filled = 0;
    std::array<std::string_view, 1> piece;
    while (filled < room.size() && !stream->body.empty()) {
        stream->body.front(piece);
        const size_t count = std::min(piece[0].size(), room.size() - filled);
        std::memcpy(room.data() + filled, piece[0].data(), count);
        stream->body.consume(count);
        filled += count;
        idle_frames_ = 0;
    }
    if (stream->body.size() <= kFullBytes / 2 && std::exchange(stream->was_full, false))
        events_.push_back({Event::Kind::Room, id});
    if (stream->body.empty() && stream->is_ended) {
        flags |= NGHTTP2_DATA_FLAG_EOF;
        if (const auto pairs = pairs_of(trailer_fields(stream->trailers)); !pairs.empty()) {
            flags |= NGHTTP2_DATA_FLAG_NO_END_STREAM;
            nghttp2_submit_trailer(session_, id, pairs.data(), pairs.size());
        }
    } else if (filled == 0) {
        stream->is_deferred = true;
        return NGHTTP2_ERR_DEFERRED;
    }
    return static_cast<int64_t>(filled);
}

void Endpoint::write(Chain& out, size_t room) {
    submit_responses();
    for (size_t written = 0; written < room;) {
        const uint8_t* bytes = nullptr;
        const auto size = nghttp2_session_mem_send(session_, &bytes);
        if (size < 0) is_broken_ = true;
        if (size <= 0) return;
        out.append(text_of(bytes, static_cast<size_t>(size)));
        written += static_cast<size_t>(size);
    }
}

size_t Endpoint::unsent(StreamId id) const {
    const auto found = streams_.find(id);
    return found == streams_.end() ? 0 : found->second.body.size();
}

bool Endpoint::is_full(StreamId id) const {
    const auto found = streams_.find(id);
    return found != streams_.end() && found->second.was_full;
}

size_t Endpoint::capacity() const {
    if (!has_settings_ || is_going_away_ || is_over() ||
        !nghttp2_session_check_request_allowed(session_))
        return 0;
    return std::min(kStreamsMax, nghttp2_session_get_remote_settings(
                                     session_, NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS));
}

void Endpoint::announce_shutdown() {
    if (is_going_away_ || std::exchange(is_announced_, true)) return;
    nghttp2_submit_shutdown_notice(session_);
}

void Endpoint::go_away(uint32_t code) {
    if (std::exchange(is_going_away_, true)) return;
    nghttp2_submit_goaway(session_, NGHTTP2_FLAG_NONE,
                          nghttp2_session_get_last_proc_stream_id(session_), code, nullptr, 0);
}

void Endpoint::break_off(uint32_t code) {
    nghttp2_session_terminate_session(session_, code);
    is_broken_ = true;
}

bool Endpoint::is_over() const {
    return is_broken_ ||
           (!nghttp2_session_want_read(session_) && !nghttp2_session_want_write(session_));
}

}  // namespace asterias::http2
