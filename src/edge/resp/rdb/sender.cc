#include "edge/resp/rdb/sender.h"

#include "base/text.h"
#include "edge/resp/client.h"
#include "edge/resp/limits.def"
#include "edge/resp/rdb/views.h"
#include "edge/shared/commands/admin.h"
#include "proto/resp/errors.h"
#include "wire/errors/kinds.h"
#include "wire/rdb/output.h"

namespace asterias::edge_resp {
namespace {

constexpr size_t kRdbUnsentMost = 1024 * 1024;
constexpr int kRdbReadAttemptsMost = 5;
constexpr std::string_view kServesNoReplica =
    "ERR 'sync' only sends a file, as redis-cli --rdb asks for it with REPLCONF capa eof and "
    "REPLCONF rdb-only 1; replication is managed with the command asterias replica";

class RdbSender final : public edge::Steps, private edge::Blocked {
public:
    RdbSender(Client& client, const RdbWish& wish) : client_(client), wish_(wish) {}
    ~RdbSender() override { client_.end_wait(this); }

    // As a waiting command, the transfer ends if its user loses the right to it.
    void begin() override {
        client_.wait = this;
        client_.waits_with =
            std::make_unique<Queued>(Queued{&resp::command_spec(resp::CommandId::Sync), {}});
        views_.open([this](kv::Reply opened) { on_opened(std::move(opened)); });
    }
    bool take(kv::Reply&, const execute::Listing*) override { return true; }

private:
    void drop() override {
        timer_.cancel();
        views_.close();
        client_.end_wait(this);
    }
    bool unblock(std::optional<kv::Reply>) override { return false; }

    void on_opened(kv::Reply opened);
    void go_on();
    void wait_for_client();
    void read();
    void take_slice(const kv::Reply& reply);
    void write(const Bytes& part);
    void finish();
    void abandon(std::string_view why);

    Client& client_;
    RdbWish wish_;  // what is left to send
    GroupViews views_{client_.gateway, client_.id};
    size_t group_ = 0;
    Bytes cursor_;
    std::optional<RingKeys> ring_;
    int failures_ = 0;
    std::string end_mark_;
    uint64_t checksum_ = 0, bytes_ = 0;
    size_t unsent_ = 0;  // at `progressed_`
    Instant progressed_;
    Timer timer_{client_.gateway.shard};
};

void RdbSender::on_opened(kv::Reply opened) {
    constexpr size_t kMarkDigits = 40;
    if (opened.kind == kv::Reply::Kind::Error) {
        views_.close();
        // The answer destroys this object, whose views are still running.
        return client_.after(Duration::zero(), [&client = client_, slot = tag, opened] {
            client.on_outcome(slot, {opened});
        });
    }
    while (end_mark_.size() < kMarkDigits)
        end_mark_ += std::to_string(client_.gateway.shard.entropy().next());
    end_mark_.resize(kMarkDigits);
    client_.pushes.hold();
    client_.connection->out().append(Bytes::copy("$EOF:" + end_mark_ + "\r\n"));
    // Redis reads a newer encoding whatever the version says. So Redis 7.0 can load the file,
    // unless the file has an encoding that it does not know.
    wire::Writer header;
    rdb::write_header(header, rdb::kRedis7);
    write(header.take());
    go_on();
}

void RdbSender::go_on() {
    unsent_ = client_.connection->unsent();
    progressed_ = client_.gateway.now();
    // A closed connection has only a few seconds to send its rest, so the end waits for the client.
    if (!wish_.has_functions && (!wish_.has_keys || group_ == views_.groups().size()))
        return unsent_ > 0 ? wait_for_client() : finish();
    unsent_ > kRdbUnsentMost ? wait_for_client() : read();
}

// The report of drained output belongs to the budget of unread replies, so the sender looks itself.
void RdbSender::wait_for_client() {
    const Duration waited = client_.gateway.now() - progressed_;
    if (waited > kRdbUnreadMax) return abandon("the client does not read (rdb-unread-time-max)");
    timer_.start(std::clamp<Duration>(waited / 4, milliseconds(1), milliseconds(100)),
                 [this] { client_.connection->unsent() < unsent_ ? go_on() : wait_for_client(); });
}

void RdbSender::read() {
    const auto answered = [this](const kv::Reply& reply) { take_slice(reply); };
    if (wish_.has_functions) return views_.read(0, kv::RdbStep::Functions, {}, answered);
    const edge::KeyGroups::Group& group = views_.groups()[group_];
    if (!group.is_ring) return views_.read(group_, kv::RdbStep::Keys, cursor_, answered);
    if (!ring_) ring_.emplace(client_.gateway, views_, group.id);
    ring_->read(answered);
}

void RdbSender::take_slice(const kv::Reply& reply) {
    if (reply.kind == kv::Reply::Kind::Error) {
        if (!errors::is(reply, errors::TryAgain) || ++failures_ == kRdbReadAttemptsMost)
            return abandon(reply.text.view());
        return timer_.start(milliseconds(100) * failures_, [this] { read(); });
    }
    failures_ = 0;
    write(ring_ ? reply.text : reply.items[1].text);
    if (!ring_) cursor_ = reply.items[0].text;
    const bool was_of_functions = std::exchange(wish_.has_functions, false);
    if (!was_of_functions && (ring_ ? ring_->is_at_end() : cursor_.empty())) {
        ++group_;
        ring_.reset();
    }
    go_on();
}

void RdbSender::write(const Bytes& part) {
    if (part.empty()) return;
    checksum_ = rdb::crc64(part.view(), checksum_);
    bytes_ += part.size();
    client_.connection->out().append(part);
}

void RdbSender::finish() {
    write(wire::Writer().u8(std::to_underlying(rdb::Opcode::End)).take());
    write(wire::Writer().u64(checksum_).take());
    client_.connection->out().append(Bytes::copy(end_mark_));
    client_.door.log.info("sent an RDB file of " + std::to_string(bytes_) + " bytes to " +
                          client_.peer().address);
    client_.connection->close_after_flush();
    client_.end();
}

void RdbSender::abandon(std::string_view why) {
    client_.door.log.warn("the RDB file for " + client_.peer().address +
                          " is incomplete: " + without_controls(why));
    client_.end();
}

// Returns the error, if any.
std::string take_rdb_option(RdbWish& wish, const Bytes& option, const Bytes& value) {
    constexpr size_t kShownMost = 128;
    const auto shown = [](const Bytes& word) {
        return without_controls(word.view().substr(0, kShownMost));
    };
    if (edge::is(option, "capa")) {
        wish.takes_end_mark |= edge::is(value, "eof");
    } else if (edge::is(option, "rdb-only")) {
        if (value.view() != "0" && value.view() != "1")
            return "ERR value is out of range, value must between 0 and 1";
        wish.wants_only_file = value.view() == "1";
    } else if (edge::is(option, "rdb-filter-only")) {
        if (!value.empty() && !edge::is(value, "functions"))
            return "ERR Unsupported rdb-filter-only option: " + shown(value);
        wish.has_keys = false;
        wish.has_functions = !value.empty();
    } else {
        return "ERR Unrecognized REPLCONF option: " + shown(option);
    }
    return {};
}

}  // namespace

void configure_rdb(Client& client, RdbWish& wish, const resp::Request& request) {
    if (request.size() % 2 == 0) return client.refuse(resp::kSyntaxError);
    for (size_t i = 1; i < request.size(); i += 2)
        if (const std::string error = take_rdb_option(wish, request[i], request[i + 1]);
            !error.empty())
            return client.refuse(error);
    client.replies.ok();
}

void send_rdb(Client& client, const RdbWish& wish) {
    if (!wish.takes_end_mark || !wish.wants_only_file || !client.gateway.about.key_groups)
        return client.refuse(kServesNoReplica);
    client.begin(std::make_unique<RdbSender>(client, wish), Show::AsIs);
}

}  // namespace asterias::edge_resp
