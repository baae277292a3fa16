// The least of HTTP/2 and gRPC that a load generator needs. It is laid out by hand, so that the
// generator costs little beside the servers that it measures. An error of gRPC has no message, so
// the number of bytes tells it from an answer, and response headers need no decoder.
// Reference: RFC 9113 (frames, flow control), RFC 7541 (the static table), gRPC PROTOCOL-HTTP2.md.
#pragma once

#include <map>

#include "tool/load/session.h"

namespace asterias::load {

// Fields of protobuf with a number below 16.
void bytes_field(std::string& out, uint8_t number, std::string_view text);
void number_field(std::string& out, uint8_t number, uint64_t value);

class GrpcSession : public Session {
public:
    explicit GrpcSession(std::string authority) : authority_(std::move(authority)) {}

    void greet(std::string& out) override;
    size_t receive(const Bytes& input, std::string& out, Finished& finished) final;

protected:
    // Returns the stream. A path is shorter than 127 bytes.
    uint32_t call(std::string_view path, std::string_view message, std::string& out,
                  bool stays_open = false);
    // A part of an answer has come.
    virtual void on_data(uint32_t /*stream*/, std::string& /*out*/, Finished& /*finished*/) {}
    // `bytes` is the size of all that the call has answered.
    virtual void on_end(uint32_t stream, size_t bytes, std::string& out, Finished& finished) = 0;

private:
    void add_field(uint8_t name_index, std::string_view name, std::string_view value);
    void take(const uint8_t* head, std::string& out, Finished& finished);
    void end(uint32_t stream, std::string& out, Finished& finished);
    void widen(uint32_t by, std::string& out);
    void consumed(uint32_t bytes, std::string& out);

    std::string authority_, head_;
    std::vector<std::string> table_;  // the values in the dynamic table of HPACK, oldest first
    uint32_t next_stream_ = 1;
    std::map<uint32_t, size_t> received_;  // bytes, by open stream
    int64_t send_window_ = 65535;
    std::string waiting_;  // requests that found no window
    int64_t waiting_bytes_ = 0;
    uint32_t unannounced_ = 0;
};

}  // namespace asterias::load
