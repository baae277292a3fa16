#include "tool/dev/dev_checker.h"

#include <algorithm>

#include "tool/dev/limits.def"
#include "wire/errors/kinds.h"

namespace asterias::app {
namespace {

using dashboard::Fate;
using dashboard::Verdict;

constexpr Duration kWritePause = milliseconds(10);
constexpr Duration kReadPause = milliseconds(400);
constexpr Duration kWriteTime = seconds(2), kReadTime = seconds(1);
constexpr size_t kPage = 2000;

Fate fate_of(const Result<resp::Value>& answer) {
    if (!answer) return Fate::Unknown;
    if (!answer->is_error()) return Fate::Acknowledged;
    return errors::is(*answer, errors::Unknown) ? Fate::Unknown : Fate::Refused;
}

Result<std::vector<std::string>> read_list(RespClient& client, const std::string& key) {
    std::vector<std::string> list;
    for (size_t from = 0; list.size() == from; from += kPage) {
        const auto page = TRY(
            client.call({"LRANGE", key, std::to_string(from), std::to_string(from + kPage - 1)}));
        if (page.is_error()) return fail(Errc::Unavailable, page.text.str());
        for (const auto& element : page.items)
            list.push_back(element.text.str());
    }
    return list;
}

}  // namespace

Checker::Checker(std::vector<port::Address> nodes, std::string prefix)
    : nodes_(std::move(nodes)),
      prefix_(std::move(prefix)),
      fates_(nodes_.size()),
      writers_(nodes_.size()) {
    figures_.state = State::Running;
    figures_.acknowledged.resize(nodes_.size());
    for (size_t node = 0; node < nodes_.size(); ++node)
        threads_.emplace_back([this, node] { write_loop(node); });
    threads_.emplace_back([this] { verify_loop(); });
}

Checker::~Checker() {
    finish();
    const std::lock_guard lock(mutex_);
    abandoned_ = true;
    changed_.notify_all();
}

void Checker::mark() {
    const std::lock_guard lock(mutex_);
    if (figures_.state != State::Running) return;
    marked_ = Clock::now();
    figures_.gap = {};
    figures_.current = false;
    changed_.notify_all();
}

void Checker::finish() {
    const std::lock_guard lock(mutex_);
    if (figures_.state == State::Running) figures_.state = State::Finishing;
}

Checker::Figures Checker::figures() const {
    const std::lock_guard lock(mutex_);
    Figures now = figures_;
    if (now.state == State::Running) now.gap = std::max(now.gap, Clock::now() - acknowledged_);
    return now;
}

void Checker::write_loop(size_t node) {
    Result<RespClient> client = fail(Errc::Closed, "not connected");
    for (size_t next = 0; figures().state == State::Running;) {
        std::this_thread::sleep_for(kWritePause);
        if (!client) client = RespClient::connect(nodes_[node], kWriteTime);
        if (!client) continue;
        const auto answer = client->call({"RPUSH", key(node), std::to_string(next++)});
        record(node, fate_of(answer));
        if (!answer) client = std::unexpected(answer.error());
        if (next == kCheckerWritesMax) finish();
    }
    const std::lock_guard lock(mutex_);
    --writers_;
    changed_.notify_all();
}

void Checker::record(size_t node, Fate fate) {
    const std::lock_guard lock(mutex_);
    fates_[node].push_back(fate);
    figures_.refused += fate == Fate::Refused;
    figures_.unknown += fate == Fate::Unknown;
    if (fate != Fate::Acknowledged) return;
    ++figures_.acknowledged[node];
    const auto now = Clock::now();
    figures_.gap = std::max(figures_.gap, now - std::exchange(acknowledged_, now));
}

Result<Verdict> Checker::verify(const port::Address& through) {
    auto client = TRY(RespClient::connect(through, kReadTime));
    std::unique_lock lock(mutex_);
    const auto fates = fates_;
    lock.unlock();
    Verdict sum;
    for (size_t node = 0; node < nodes_.size(); ++node) {
        const auto list = TRY(read_list(client, key(node)));
        const Verdict one = dashboard::judge(fates[node], list);
        sum = {sum.verified + one.verified, sum.lost + one.lost, sum.wrong + one.wrong};
        TRY(client.call({"EXPIRE", key(node), "2592000"}));  // cleans up if this process is killed
    }
    return sum;
}

void Checker::verify_loop() {
    std::unique_lock lock(mutex_);
    for (size_t through = 0; !abandoned_;) {
        const bool last = writers_ == 0;
        const auto began = Clock::now();
        lock.unlock();
        const auto verdict = verify(nodes_[through]);
        lock.lock();
        figures_.current = verdict && began >= marked_;
        if (!verdict) {
            through = (through + 1) % nodes_.size();
            changed_.wait_for(lock, kReadPause / 4);
            continue;
        }
        figures_.verdict = {verdict->verified, std::max(verdict->lost, figures_.verdict.lost),
                            std::max(verdict->wrong, figures_.verdict.wrong)};
        if (last) break;
        // Longer lists are read less often, so the load stays the same.
        changed_.wait_for(lock, kReadPause + verdict->verified * microseconds(50),
                          [&] { return marked_ > began || writers_ == 0; });
    }
    changed_.wait(lock, [this] { return writers_ == 0; });
    lock.unlock();
    delete_lists();
    lock.lock();
    figures_.state = State::Finished;
}

void Checker::delete_lists() const {
    RespClient::Command command{"DEL"};
    for (size_t node = 0; node < nodes_.size(); ++node)
        command.push_back(key(node));
    for (const auto& node : nodes_)
        if (auto client = RespClient::connect(node, kReadTime);
            client && fate_of(client->call(command)) == Fate::Acknowledged)
            return;
}

}  // namespace asterias::app
