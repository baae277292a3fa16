#include "tool/agent/control.h"

#include "base/text.h"
#include "client/agent/link.h"
#include "proto/resp/parser.h"
#include "runtime/agent/sockets.h"
#include "tool/agent/limits.def"

namespace asterias::agent {

class Control::Session final : public port::ConnectionHandler,
                               public std::enable_shared_from_this<Session> {
public:
    Session(Control& owner, std::unique_ptr<port::Connection> socket)
        : owner_(owner), socket_(std::move(socket)) {
        socket_->start(*this);
    }
    void refuse(const std::string& error) {
        socket_->out().append("-" + without_controls(error) + "\r\n");
        end();
    }

private:
    port::Consumed on_data(const Bytes& available) override {
        size_t at = 0;
        const resp::Outcome outcome = parser_.next(available, at);
        if (const auto* more = std::get_if<resp::NeedMore>(&outcome)) return {at, more->wanted};
        const auto* request = std::get_if<resp::Request>(&outcome);
        if (!request) {
            refuse("ERR the request is no RESP, or above 17 MiB (agent-request-bytes-max)");
            return {};
        }
        Words words;
        for (const Bytes& word : *request)
            words.push_back(word.str());
        socket_->pause_reading(true);
        is_busy_ = true;
        port::Shard& shard = owner_.agent_.shard();
        owner_.agent_.run(std::move(words), [&shard, weak = weak_from_this()](auto result) {
            shard.post([weak, reply = std::move(result)] {
                if (const auto self = weak.lock()) self->answer(reply);
            });
        });
        return {at, 0};
    }

    void answer(const Result<std::string>& reply) {
        socket_->out().append(reply ? "$" + std::to_string(reply->size()) + "\r\n" + *reply
                                    : "-" + std::string(app::error_word(reply.error().code)) + " " +
                                          without_controls(reply.error().context));
        socket_->out().append("\r\n");
        is_busy_ = false;
        if (socket_->unsent() <= port::kHighOutputMark) return on_drained();
        socket_->drain_to(port::kLowOutputMark);
    }
    void on_drained() override { socket_->pause_reading(is_busy_); }
    void on_end_of_stream() override { end(); }
    void on_closed(const Error&) override { owner_.sessions_.erase(this); }
    void end() {
        socket_->close_after_flush();
        owner_.sessions_.erase(this);
    }

    Control& owner_;
    const std::unique_ptr<port::Connection> socket_;
    resp::Parser parser_{{.arguments_max = 1024,
                          .bulk_bytes_max = kLocalRequestBytesMax,
                          .request_bytes_max = kLocalRequestBytesMax}};
    bool is_busy_ = false;
};

Result<void> Control::listen() {
    listener_ = TRY(runtime::listen_locally(
        agent_.shard(), agent_.directory(), app::kAgentSocket, [this](auto socket) {
            const auto session = std::make_shared<Session>(*this, std::move(socket));
            sessions_.emplace(session.get(), session);
            if (sessions_.size() > kLocalClientsMax)
                session->refuse("REFUSED the agent has 512 clients (agent-clients-max)");
        }));
    return {};
}

void Control::close() {
    listener_.reset();
    sessions_.clear();
}

}  // namespace asterias::agent
