#include "tool/dev/dev_modes.h"

#include <algorithm>

namespace asterias::app {
namespace {

constexpr Duration kTrialPause = milliseconds(100), kTrialAnswerTime = seconds(1);

uint64_t count_in(const resp::Value& text) {
    return std::strtoull(text.text.str().c_str(), nullptr, 10);
}

}  // namespace

ModeTrial::ModeTrial(std::vector<port::Address> nodes, std::string run)
    : nodes_(std::move(nodes)), run_(std::move(run)), working_(kModes.size() * nodes_.size()) {
    for (Side& side : sides_)
        side.clients.resize(nodes_.size());
    for (size_t mode = 0; mode < kModes.size(); ++mode)
        for (size_t node = 0; node < nodes_.size(); ++node)
            threads_.emplace_back([this, mode, node] { work(mode, node); });
}

void ModeTrial::finish() {
    const std::lock_guard lock(mutex_);
    is_running_ = false;
}

bool ModeTrial::is_running() const {
    const std::lock_guard lock(mutex_);
    return is_running_;
}

bool ModeTrial::is_finished() const {
    const std::lock_guard lock(mutex_);
    return working_ == 0;
}

std::string ModeTrial::key(size_t mode) const {
    return std::string("try-") + kModes[mode] + ":writes-" + run_;
}

Result<> ModeTrial::write_and_read(RespClient& client, size_t mode, size_t node) {
    const auto written = TRY(client.call({"HINCRBY", key(mode), std::to_string(node), "1"}));
    if (written.is_error()) return fail(Errc::Unavailable, written.text.str());
    std::unique_lock lock(mutex_);
    std::vector<Client>& clients = sides_[mode].clients;
    ++clients[node].acknowledged;
    clients[node].answers = true;
    std::vector<Client> before = clients;
    lock.unlock();
    const auto hash = TRY(client.call({"HGETALL", key(mode)}));
    if (hash.is_error()) return fail(Errc::Unavailable, hash.text.str());
    uint64_t sees = 0, lacks = 0;
    for (size_t i = 0; i + 1 < hash.items.size(); i += 2) {
        const uint64_t writer = count_in(hash.items[i]), writes = count_in(hash.items[i + 1]);
        sees += writes;
        if (writer < before.size())
            before[writer].acknowledged -= std::min(writes, before[writer].acknowledged);
    }
    for (const Client& writer : before)
        lacks += writer.acknowledged;
    lock.lock();
    if (!is_running_) return {};  // another client may have deleted the hash
    clients[node] = {clients[node].acknowledged, true, "", true, sees, lacks};
    return {};
}

void ModeTrial::work(size_t mode, size_t node) {
    Result<RespClient> client = fail(Errc::Closed, "not connected");
    for (; is_running(); std::this_thread::sleep_for(kTrialPause)) {
        if (!client) client = RespClient::connect(nodes_[node], kTrialAnswerTime);
        const Result<> done =
            client ? write_and_read(*client, mode, node) : std::unexpected(client.error());
        if (!done) client = std::unexpected(done.error());
        const std::lock_guard lock(mutex_);
        Side& side = sides_[mode];
        if (!done) {
            Client& own = side.clients[node];
            own.answers = own.reads = false;
            own.trouble = done.error().context;
        }
        const auto is_whole = [](const Client& one) { return one.reads && one.lacks == 0; };
        const auto now = std::chrono::system_clock::now().time_since_epoch();
        if (!std::ranges::all_of(side.clients, is_whole))
            side.agrees_since_ms = 0;
        else if (side.agrees_since_ms == 0)
            side.agrees_since_ms = now / milliseconds(1);
    }
    if (client) std::ignore = client->call({"DEL", key(mode)});
    const std::lock_guard lock(mutex_);
    --working_;
}

json::Object ModeTrial::to_json() const {
    const std::lock_guard lock(mutex_);
    json::Array modes;
    for (size_t mode = 0; mode < kModes.size(); ++mode) {
        uint64_t acknowledged = 0;
        for (const Client& client : sides_[mode].clients)
            acknowledged += client.acknowledged;
        modes.add(json::Object()
                      .add("mode", kModes[mode])
                      .add("acknowledged", acknowledged)
                      .add("agrees_since_ms", sides_[mode].agrees_since_ms)
                      .add("nodes", json::Array::of(sides_[mode].clients, admin::to_json<Client>)));
    }
    return json::Object()
        .add("state", is_running_    ? "running"
                      : working_ > 0 ? "finishing"
                                     : "finished")
        .add("modes", modes);
}

}  // namespace asterias::app
