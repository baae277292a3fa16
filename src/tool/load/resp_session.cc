#include <deque>

#include "tool/load/replies.h"

namespace asterias::load {
namespace {

void word(std::string& out, std::string_view text) {
    out.append("$").append(std::to_string(text.size())).append("\r\n").append(text).append("\r\n");
}

class RespSession : public Session {
public:
    explicit RespSession(Credentials who) : who_(std::move(who)) {}

    void greet(std::string& out) override {
        if (who_.password.empty()) return;
        out.append("*3\r\n$4\r\nAUTH\r\n");
        word(out, who_.user);
        word(out, who_.password);
        greeting_ = true;
    }

    void ask(const Request& request, std::string& out) override {
        const auto& [operation, key, value, deadline_ms] = request;
        asked_.push_back({operation, replies_of(operation), false});
        switch (operation) {
            case Operation::Set:
                return set(request, out);
            case Operation::SetWait:
                set(request, out);
                out.append("*3\r\n$4\r\nWAIT\r\n$1\r\n1\r\n$4\r\n5000\r\n");
                return;
            case Operation::Get:
            case Operation::Prolong:
                out.append("*2\r\n$3\r\nGET\r\n");
                word(out, key);
                break;
            case Operation::Incr:
            case Operation::Count:
                out.append("*2\r\n$4\r\nINCR\r\n");
                word(out, key);
                break;
        }
        if (replies_of(operation) == 1) return;
        out.append("*3\r\n$6\r\nEXPIRE\r\n");
        word(out, key);
        word(out, std::to_string((deadline_ms + 999) / 1000));
    }

    size_t receive(const Bytes& input, std::string&, Finished& finished) override {
        return read_replies(parser_, input, finished,
                            [&](const resp::Value& value) { take(value, finished); });
    }

private:
    struct Asked {
        Operation operation;
        int replies_left;
        bool failed;
    };

    static int replies_of(Operation operation) {
        using enum Operation;
        return operation == SetWait || operation == Count || operation == Prolong ? 2 : 1;
    }

    static void set(const Request& request, std::string& out) {
        out.append(request.deadline_ms ? "*5\r\n$3\r\nSET\r\n" : "*3\r\n$3\r\nSET\r\n");
        word(out, request.key);
        word(out, request.value);
        if (!request.deadline_ms) return;
        out.append("$2\r\nPX\r\n");
        word(out, std::to_string(request.deadline_ms));
    }

    static bool as_promised(const Asked& asked, const resp::Value& value) {
        using enum resp::ValueKind;
        switch (asked.operation) {
            case Operation::Set:
                return value.kind == Simple;
            case Operation::Get:
                return value.kind == Bulk;
            case Operation::Incr:
                return value.kind == Integer;
            case Operation::SetWait:
                return asked.replies_left == 2 ? value.kind == Simple
                                               : value.kind == Integer && value.integer >= 1;
            case Operation::Count:
                return value.kind == Integer && value.integer >= 1;
            case Operation::Prolong:
                return asked.replies_left == 2 ? value.kind == Bulk
                                               : value.kind == Integer && value.integer == 1;
        }
        return false;
    }

    void take(const resp::Value& value, Finished& finished) {
        if (std::exchange(greeting_, false)) {
            finished.broken = value.is_error();
            if (finished.broken) finished.first_failure = value.describe();
            return;
        }
        if (asked_.empty()) {
            finished.broken = true;
            finished.first_failure = "an unexpected reply";
            return;
        }
        Asked& asked = asked_.front();
        if (!as_promised(asked, value)) {
            asked.failed = true;
            if (finished.first_failure.empty()) finished.first_failure = value.describe();
        }
        if (--asked.replies_left > 0) return;
        if (asked.failed) finished.failed.push_back(finished.done);
        finished.done++;
        asked_.pop_front();
    }

    const Credentials who_;
    bool greeting_ = false;  // its answer is awaited
    resp::ReplyParser parser_;
    std::deque<Asked> asked_;
};

}  // namespace

std::unique_ptr<Session> make_resp_session(Credentials credentials) {
    return std::make_unique<RespSession>(std::move(credentials));
}

}  // namespace asterias::load
