#include "edge/sql/session.h"

#include "edge/sql/limits.def"
#include "service/names/view.h"

namespace asterias::edge_sql {
namespace {

constexpr Duration kDialTime = seconds(2), kSeekAgain = milliseconds(200);
constexpr size_t kShownNameBytes = 63;

// Any user with the right to its name can register an instance, so its address is not trusted.
bool may_reach(const edge::About& about, const names::Ip& address) {
    return about.names->read([&](auto& copy) { return copy.check_networks.allows(address); }) ||
           std::ranges::any_of(about.layout().nodes, [&](const edge::Layout::Node& node) {
               return names::Ip::parse(node.redis.host) == address;
           });
}

}  // namespace

Session::Session(SqlParts& parts, uint64_t id, sql::Wish wish,
                 std::unique_ptr<port::Connection> client)
    : parts_(parts),
      id_(id),
      wish_(wish),
      peer_(client->peer()),
      client_(std::move(client),
              {std::bind_front(&Session::take_opening, this),
               // A disconnect does not abort a cancel request, as some clients leave at once.
               [this] { opening_.kind == Kind::Cancel ? void() : end(); }}) {
    parts_.connections.add(1);
    deadline_.start(seconds(kOpeningSecondsMax), [this] {
        refuse({"08P01", "the startup message has not come in time (sql-opening-seconds-max)"});
    });
}

Session::~Session() { parts_.connections.add(-1); }

// The session keeps reading from a waiting client, so that it notices a disconnect.
port::Consumed Session::take_opening(const Bytes& available) {
    size_t used = 0;
    while (state_ == State::Opening) {
        auto read = postgres::read_opening(available.view().substr(used));
        if (!read) {
            refuse({"08P01", read.error().context});
            return {};
        }
        if (read->kind == Kind::Incomplete) return {used};
        opening_ = std::move(*read);
        message_ = available.view().substr(used, opening_.bytes);
        used += opening_.bytes;
        opening_.kind == Kind::TlsRequest || opening_.kind == Kind::GssRequest ? negotiate()
                                                                               : begin();
    }
    if (state_ == State::Seeking && used < available.size())
        client_.connection().pause_reading(true);
    return {used};
}

void Session::negotiate() {
    if (peer_.is_encrypted || ++negotiations_ > 2)
        return refuse({"08P01", "the client has asked for encryption too often"});
    peer_.is_encrypted = opening_.kind == Kind::TlsRequest && parts_.options.needs_tls();
    client_.send(peer_.is_encrypted ? "S" : "N");
}

void Session::begin() {
    peer_.is_encrypted = opening_.kind == Kind::TlsHello;
    if (opening_.kind == Kind::Startup && parts_.options.needs_tls())
        return refuse({"28000", "this cluster takes only TLS; connect with sslmode=require"});
    if (opening_.kind == Kind::Cancel)
        for (const sql::Server& server : parts_.servers.all())
            for (const sql::Copy& copy : server.copies)
                if (server.keeps(copy, wish_) && may_reach(parts_.gateway.about, copy.address))
                    uncancelled_.push_back(copy);
    state_ = State::Seeking;
    deadline_.start(parts_.options.wait, [this] {
        refuse({"57P03", "this node has reached no primary in time (sql-wait); run asterias why"});
    });
    seek();
}

// Falls back to the user name, because tools such as createdb log in to the database `postgres`.
const sql::Server* Session::find_server() const {
    const sql::Servers& servers = parts_.servers;
    if (!server_name_.empty()) return servers.of_database(server_name_);
    if (peer_.is_encrypted) return servers.of_host(opening_.host);
    const sql::Server* found = servers.of_database(opening_.database);
    return found ? found : servers.of_database(opening_.user);
}

void Session::seek() {
    server_.reset();
    const sql::Server* server = find_server();
    // The restored names lead to the servers of the cluster that was saved.
    if (parts_.is_paused())
        return refuse({"57P03", "this cluster is a paused restore; see asterias why"});
    if (opening_.kind == Kind::Cancel) {
        if (uncancelled_.empty()) return end();
        copy_ = uncancelled_.back();
        uncancelled_.pop_back();
        again_.start(kDialTime, [this] { seek_again({}); });
    } else if (!parts_.gateway.about.takes_writes()) {
        // The names of a standby lead to the servers of the other site.
        return refuse({"57P03", "this site takes no writes; connect to the primary site"});
    } else if (parts_.is_cut_off) {
        return refuse({"57P03", "this node is cut off from the cluster; connect to another one"});
    } else if (!server) {
        // Retry once, because another node may have created the database a moment ago.
        if (!std::exchange(has_looked_, true)) return seek_again(kSeekAgain);
        return refuse({"3D000", "database \"" + opening_.database.substr(0, kShownNameBytes) +
                                    "\" does not exist; see asterias sql list and sql create"});
    } else {
        server_name_ = server->name;
        const auto choices = server->choices(wish_);
        if (choices.empty()) return seek_again(kSeekAgain);
        copy_ = *choices[wish_ == sql::Wish::Read ? parts_.turn++ % choices.size() : 0];
        if (!may_reach(parts_.gateway.about, copy_->address))
            return refuse({"08004", "the setting check-networks does not let this node reach " +
                                        copy_->address.text()});
    }
    parts_.scope.spawn("sql.dial", dial(anchor_.weak(), parts_.gateway.shard.net(),
                                        {copy_->address.text(), copy_->port}));
}

void Session::seek_again(Duration delay) {
    ++attempt_;
    copy_.reset();
    if (server_) server_->close();
    again_.start(delay, [this] { seek(); });
}

port::Task<> Session::dial(edge::Weak<Session> weak, port::Net& net, port::Address address) {
    const uint64_t attempt = weak.get()->attempt_;
    auto connection = co_await net.connect_plain(std::move(address), kDialTime);
    Session* self = weak.get();
    if (!self || self->state_ != State::Seeking || self->attempt_ != attempt) co_return;
    if (!connection) co_return self->lose_server();
    self->server_.emplace(std::move(*connection),
                          End::Owner{std::bind_front(&Session::take_greeting, self),
                                     [self] { self->lose_server(); }});
    self->awaits_consent_ = self->peer_.is_encrypted;
    self->server_->send(self->peer_.is_encrypted ? postgres::kTlsRequest : self->message_);
}

port::Consumed Session::take_greeting(const Bytes& available) {
    if (std::exchange(awaits_consent_, false)) {
        available.view() == "S" ? server_->send(message_) : lose_server();
    } else if (opening_.kind == Kind::Cancel || postgres::cannot_connect_now(available.view())) {
        lose_server();
    } else {
        state_ = State::Passing;
        deadline_.cancel();
        client_.send(available.view());
        client_.join_server(*server_);
    }
    return {available.size()};
}

void Session::lose_server() {
    if (state_ != State::Seeking) return end();
    seek_again(opening_.kind == Kind::Cancel ? Duration() : kSeekAgain);
}

void Session::review() {
    if (!copy_ || opening_.kind == Kind::Cancel) return;
    if (!peer_.is_encrypted && parts_.options.needs_tls()) return end();
    const sql::Server* server = find_server();
    if (parts_.is_cut_off || !server || !server->keeps(*copy_, wish_)) lose_server();
}

void Session::refuse(const postgres::Refusal& refusal) {
    parts_.refused.add();
    if (!peer_.is_encrypted && opening_.kind != Kind::Cancel) client_.send(message_of(refusal));
    end();
}

void Session::end() {
    if (std::exchange(state_, State::Ended) == State::Ended) return;
    deadline_.cancel();
    again_.cancel();
    client_.close();
    if (server_) server_->close();
    parts_.dismiss(id_);
}

}  // namespace asterias::edge_sql
