#include "tool/uplink/uplink.h"

#include "base/checksum/crc32c.h"
#include "client/console/version.h"
#include "port/co_try.h"
#include "runtime/epoll/shard.h"
#include "wire/errors/kinds.h"
#include "wire/reader.h"
#include "wire/writer.h"

namespace asterias::agent {
namespace {

constexpr uint8_t kFileFormat = 1;

class RealServers final : public Servers {
public:
    RealServers(port::Shard& shard, app::RedisDoors doors)
        : shard_(static_cast<runtime::EpollShard&>(shard)), doors_(std::move(doors)) {}

    port::Task<Result<std::vector<resp::Value>>> call_all(std::vector<Words> commands) override {
        return runtime::run_on(thread_, shard_,
                               [this, all = std::move(commands)] { return ask(all); });
    }
    void pass_on() override {
        client_.reset();
        doors_.pass_on();
    }

private:
    Result<std::vector<resp::Value>> ask(const std::vector<Words>& commands) {
        if (!client_) {
            auto entered = doors_.enter(true);
            if (!entered) return fail(Errc::Unavailable, why_not(entered.error()));
            client_ = std::move(*entered);
        }
        auto replies = client_->call_all(commands);
        if (replies) return replies;
        pass_on();
        return fail(Errc::Unavailable, replies.error().context);
    }

    std::string why_not(int exit_code) {
        const auto client = app::RespClient::connect(doors_.present(), seconds(1), doors_.access());
        doors_.pass_on();
        if (!client) return client.error().context;
        return exit_code == app::kRefused
                   ? "the servers refuse this agent. Check --user and --password-file"
                   : "no server answers. Check --node and --tls";
    }

    runtime::EpollShard& shard_;
    app::RedisDoors doors_;
    std::optional<app::RespClient> client_;
    runtime::Workers thread_{"ast-uplink", 1};
};

}  // namespace

std::unique_ptr<Servers> servers_at(port::Shard& shard, app::RedisDoors doors) {
    return std::make_unique<RealServers>(shard, std::move(doors));
}

port::Task<Result<resp::Value>> Servers::call(Words command) {
    std::vector<Words> one;
    one.push_back(std::move(command));
    auto replies = co_await call_all(std::move(one));
    resp::Value reply = std::move(CO_TRY(replies).front());
    if (!reply.is_error()) co_return reply;
    if (app::exit_code_of(reply) == app::kRefused && !errors::is(reply, errors::NoAuth))
        co_return fail(Errc::Conflict, reply.text.str());
    pass_on();
    co_return fail(Errc::Unavailable, reply.text.str());
}

Uplink::Uplink(Host& host, std::unique_ptr<Servers> servers, const char* job)
    : host_(host), servers_(std::move(servers)), job_(job), scope_(host.shard()) {}

void Uplink::tick() {
    if (now() >= due_) scope_.spawn("agent.uplink", run());
}

port::Task<> Uplink::run() {
    due_ = Instant::max();
    const auto done = co_await round();
    due_ = now() + seconds(done ? 0 : 1);
    if (done || now() < quiet_until_) co_return;
    quiet_until_ = now() + seconds(60);
    host_.log().warn(job_ + ": " + done.error().context);
}

port::Task<> Uplink::close() {
    scope_.request_stop();
    co_await scope_.close();
}

Bytes framed(const Bytes& content) {
    return wire::Writer().u8(kFileFormat).u32(crc32c(content.view())).bytes(content).take();
}

std::optional<Bytes> unframed(const Bytes& file) {
    wire::Reader in(file);
    const uint32_t format = in.u8(), checksum = in.u32();
    Bytes content = in.bytes();
    if (!in.ok() || format != kFileFormat || checksum != crc32c(content.view()))
        return std::nullopt;
    return content;
}

}  // namespace asterias::agent
