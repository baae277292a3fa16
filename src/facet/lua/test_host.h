// facet/lua/test_host.h: a host for tests and the fuzzer. It has a budget of work, and answers each
// command with its words.
#pragma once

#include "facet/lua/interpreter.h"
#include "facet/lua/sha1.h"

namespace asterias::lua {

class TestHost final : public Host {
public:
    struct Tired {};

    explicit TestHost(uint64_t work_most) : left_(work_most) {}
    void spend(uint64_t work) override {
        if (work > left_) throw Tired{};
        left_ -= work;
        ++reports;
    }
    kv::Reply call(const resp::Request& words) override {
        if (words[0].view() == "wait") throw kv::MustWait{};
        kv::Reply reply = kv::Reply::list();
        for (const Bytes& word : words)
            reply.items.push_back(kv::Reply::bulk(word));
        return reply;
    }
    std::optional<bool> may_call(const resp::Request&) override { return true; }
    void log(bool, std::string_view) override {}
    uint64_t seed() override { return 1; }

    kv::Reply run(Interpreter& interpreter, std::string_view script,
                  const std::vector<Bytes>& arguments = {}) {
        return interpreter.run(*this, {sha1_hex(script), script}, {"", {}, arguments});
    }

    uint64_t reports = 0;  // each is a chance to end the script

private:
    uint64_t left_;
};

}  // namespace asterias::lua
