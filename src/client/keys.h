// client/keys.h: reading keys through any node's Redis door, going on at another one when a node is
// lost. Threading: one thread.
#pragma once

#include <expected>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "client/access.h"
#include "client/console/version.h"

namespace asterias::app {

// A command that changes nothing: asked again at the next node when a connection is lost. Error:
// the exit code; it is said already.
std::expected<resp::Value, int> ask_read(RedisDoors& doors, const RespClient::Command& command,
                                         const Caller& caller);

// A connection for commands that change nothing, which moves to the next node when it is lost.
// Nothing is printed.
class ReadLink {
public:
    explicit ReadLink(RedisDoors& doors) : doors_(doors) {}

    // An error of the server is a value. Errors, of both: the exit code; the reason is in trouble.
    std::expected<std::vector<resp::Value>, int> ask(const std::vector<RespClient::Command>& all);
    std::unexpected<int> refused(const resp::Value& error);
    // The next request goes to the next node.
    void pass_on() {
        client_.reset();
        doors_.pass_on();
    }

    std::string trouble;

private:
    RedisDoors& doors_;
    std::optional<RespClient> client_;
};

// All keys with a prefix, a page at a time, in the order of SCAN: not as of one moment. Nothing is
// said aloud: enter the doors once before, so that a password is asked for.
class KeyScan {
public:
    using Page = std::vector<std::pair<std::string, std::optional<std::string>>>;

    // `values`: with the value of each; who vanishes in between is left out.
    KeyScan(RedisDoors& doors, std::string prefix, bool values);
    // Error: the exit code; why is in trouble().
    std::expected<Page, int> next();
    bool ended() const { return ended_; }
    const std::string& trouble() const { return link_.trouble; }

private:
    std::expected<Page, int> with_values(const std::vector<resp::Value>& keys);

    ReadLink link_;
    const std::string prefix_;
    const bool values_;
    std::string cursor_ = "0";
    bool ended_ = false;
};

// Stands for the value of a key that holds a hash, a list or another collection.
inline constexpr std::string_view kNoString = "(not a string)";

}  // namespace asterias::app
