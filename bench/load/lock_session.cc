#include "load/lock_session.h"

#include <fmt/format.h>

#include "tool/load/replies.h"

namespace asterias::load {
namespace {

void command(std::string& out, std::initializer_list<std::string_view> words) {
    fmt::format_to(std::back_inserter(out), "*{}\r\n", words.size());
    for (const std::string_view word : words)
        fmt::format_to(std::back_inserter(out), "${}\r\n{}\r\n", word.size(), word);
}

class LockSession final : public Session {
public:
    void greet(std::string&) override {}

    void ask(const Request& asked, std::string& out) override {
        name_ = asked.key;
        lease_.empty() ? command(out, {"LEASE.GRANT", "3600000"}) : acquire(out);
    }

    size_t receive(const Bytes& input, std::string& out, Finished& finished) override {
        return read_replies(parser_, input, finished, [&](const resp::Value& value) {
            if (value.is_error() || value.is_null()) {
                finished.broken = true;
                finished.first_failure = value.describe();
            } else if (lease_.empty()) {
                lease_ = value.text.view();
                acquire(out);
            } else if (std::exchange(is_acquiring_, false)) {
                command(out, {"LOCK.RELEASE", name_, lease_});
            } else {
                ++finished.done;
            }
        });
    }

private:
    void acquire(std::string& out) {
        command(out, {"LOCK.ACQUIRE", name_, lease_, "WAIT", "0"});
        is_acquiring_ = true;
    }

    resp::ReplyParser parser_;
    std::string name_, lease_;
    bool is_acquiring_ = false;
};

}  // namespace

std::unique_ptr<Session> make_lock_session() { return std::make_unique<LockSession>(); }

}  // namespace asterias::load
