// sim/world/talkers/talker.h: a client that talks to one node at a time, and goes to another one
// when its connection breaks or stays silent. A Talker speaks RESP.
#pragma once

#include <vector>

#include "base/prng.h"
#include "port/net.h"
#include "port/scope.h"
#include "port/shard.h"
#include "proto/resp/reply_parser.h"

namespace asterias::sim {

class Roamer : private port::ConnectionHandler {
public:
    // `breaches` outlives it.
    Roamer(port::Shard& shard, std::vector<port::Address> doors, std::vector<std::string>& breaches,
           Prng prng);

protected:
    virtual void begin() = 0;  // a connection
    virtual void step() {}
    virtual void forget_input() {}  // before begin()
    // Returns how many bytes it has taken.
    virtual size_t read(const Bytes& available) = 0;
    void say(const std::string& text);
    void hang_up() { broken_ = true; }

    std::vector<std::string>& breaches_;
    Prng prng_;
    uint64_t connections_ = 0;

private:
    port::Task<> run();
    port::Consumed on_data(const Bytes& available) override;
    void on_end_of_stream() override { hang_up(); }
    void on_closed(const Error&) override { hang_up(); }

    port::Shard& shard_;
    const std::vector<port::Address> doors_;
    std::unique_ptr<port::Connection> connection_;
    bool broken_ = false;
    Instant heard_;
    port::Scope scope_;
};

class Talker : public Roamer {
public:
    using Roamer::Roamer;

protected:
    virtual void take(const resp::Value& value) = 0;

private:
    void forget_input() final { parser_ = resp::ReplyParser(); }
    size_t read(const Bytes& available) final;

    resp::ReplyParser parser_;
};

// These two return a field of a RESP2 map. The first one returns null if it is missing.
const resp::Value& field_of(const resp::Value& map, std::string_view name);
const resp::Value& value_named(const resp::Value& map, std::string_view name);

}  // namespace asterias::sim
