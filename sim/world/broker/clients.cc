#include "sim/world/broker/clients.h"

#include <algorithm>
#include <set>

#include "base/check.h"
#include "wire/errors/kinds.h"

namespace asterias::sim {
namespace {

// A script that declares no key, and replies as a transaction of these inline commands would.
std::string script_of_lines(const std::vector<std::string>& commands) {
    std::string line =
        "EVAL \"local replies, words, failure = {}, {} for _, word in ipairs(ARGV) do "
        "if word ~= ';' then words[#words + 1] = word else "
        "local reply = redis.pcall(unpack(words)) replies[#replies + 1], words = reply, {} "
        "if type(reply) == 'table' and reply.err then failure = reply end end end "
        "return failure or replies\" 0";
    for (const std::string& command : commands)
        line += " " + command + " ;";
    return line;
}

// The auditor cannot see such a message, because it may be in an outbox.
bool has_message_on_detour(const BrokerHistory& history) {
    std::map<size_t, std::set<std::string>> reached;
    for (const auto& delivery : history.deliveries)
        reached[delivery.message].insert(delivery.queue);
    for (size_t number = 0; const auto& message : history.messages)
        if (reached[number++].size() < message.queues.size() && message.delay_ms == kDetourMs &&
            history.changes[message.change].fate == BrokerHistory::Fate::Confirmed)
            return true;
    return false;
}

}  // namespace

QueueWorker::QueueWorker(port::Shard& shard, std::vector<port::Address> doors, Books& books,
                         Prng prng)
    : Talker(shard, std::move(doors), books.seen.strange, prng),
      books_(books),
      publisher_(books.new_number()) {}

void QueueWorker::ask(Asked what, const std::vector<std::string>& commands) {
    asked_ = what;
    asked_at_ = books_.seen.now();
    replies_left_ = commands.size();
    for (const std::string& command : commands) {
        books_.tell(publisher_, command);
        say(command + "\r\n");
    }
}

// The COPY between groups changes no data, but makes the coordinator evaluate the transfer.
void QueueWorker::ask_for_change(Asked what, std::string command) {
    must_fail_ = false;
    if (books_.seen.stopping || prng_.chance(0.5)) return ask(what, {command});
    const std::vector<std::string>& all = books_.accounts;
    const size_t from = prng_.below(all.size());
    const size_t to = (from + prng_.between(1, all.size() - 1)) % all.size();
    books_.history.changes[change_].accounts = {all[from], all[to]};
    const std::string entry = " " + std::to_string(change_);
    std::vector<std::string> commands{"RPUSH " + all[from] + entry, "RPUSH " + all[to] + entry};
    const auto insert = [&](std::string one) {
        const auto at = static_cast<ptrdiff_t>(prng_.below(commands.size() + 1));
        commands.insert(commands.begin() + at, std::move(one));
    };
    insert(std::move(command));
    if (prng_.chance(0.15)) insert("COPY " + all[from] + "-none " + all[to] + "-none");
    must_fail_ = prng_.chance(0.1);
    if (must_fail_) insert("LSET " + all[prng_.below(all.size())] + "-none 0 0");
    if (change_ % 3 == 0) return ask(what, {script_of_lines(commands)});
    commands.insert(commands.begin(), "MULTI");
    commands.emplace_back("EXEC");
    ask(what, commands);
}

void QueueWorker::put() {
    change_ = books_.begin_change();
    const size_t number = books_.add_message({.change = change_,
                                              .publisher = publisher_,
                                              .pipeline = books_.new_number(),
                                              .delay_ms = prng_.chance(0.3) ? 300U : 0U},
                                             prng_);
    const auto& message = books_.history.messages[number];
    const std::string head = message.queues.size() > 1
                                 ? std::string("EXCHANGE.PUBLISH ") + kFanoutExchange + " key"
                                 : "QUEUE.PUT " + message.queues[0];
    ask_for_change(Asked::Put, head + " " + books_.body_of(number) + " PRIORITY " +
                                   std::to_string(message.priority) + " DELAY " +
                                   std::to_string(message.delay_ms));
}

void QueueWorker::settle() {
    if (prng_.chance(0.05))
        return ask(Asked::Nack, {"QUEUE.NACK " + queue_ + " " + held_.extract(held_.begin()).key() +
                                 " DELAY " + std::to_string(prng_.below(2) * 100)});
    change_ = books_.begin_change();
    std::string command = "QUEUE.ACK " + queue_;
    for (const auto& [receipt, delivery] : std::exchange(held_, {})) {
        books_.history.changes[change_].acks.push_back(delivery);
        command += " " + receipt;
    }
    ask_for_change(Asked::Ack, std::move(command));
}

// With a short lease, the worker often skips its turn, so the lease ends before it acknowledges.
void QueueWorker::step() {
    if (asked_ != Asked::Nothing || !books_.is_declared || books_.is_closed) return;
    if (configured_ < kBrokerQueues.size())
        return ask(Asked::Configure, {std::string("QUEUE.CREATE ") + kBrokerQueues[configured_] +
                                      " BACKOFFMAX 1000"});
    if (!held_.empty() && is_lease_short_ && prng_.chance(0.8)) return;
    if (!held_.empty()) return settle();
    if (!books_.seen.stopping && prng_.chance(0.4)) return put();
    is_lease_short_ = prng_.chance(0.07);
    queue_ = prng_.chance(0.7) ? kTakenQueue : kSharedQueue;
    ask(Asked::Take,
        {"QUEUE.TAKE " + queue_ + " COUNT " + std::to_string(prng_.between(1, 16)) + " LEASE " +
         (is_lease_short_ ? "100" : "1500") + (prng_.chance(0.3) ? " WAIT 100" : "")});
}

// In the shared queue, a message that AMQP has requeued undelivered also has the count 1.
void QueueWorker::take_messages(const resp::Value& reply) {
    const uint64_t pipeline = books_.new_number();
    for (const resp::Value& message : reply.items) {
        const auto count = static_cast<uint64_t>(value_named(message, "deliveries").integer);
        if (const auto delivery =
                books_.add_delivery({.queue = queue_,
                                     .count = count,
                                     .is_first = count == 1 && queue_ == kTakenQueue,
                                     .pipeline = pipeline,
                                     .asked_at = asked_at_},
                                    value_named(message, "body").text.view()))
            held_[value_named(message, "receipt").text.str()] = *delivery;
    }
}

void QueueWorker::take_error(Asked asked, std::string_view error) {
    if (errors::is(error, errors::Unknown)) return;
    const bool is_change = asked == Asked::Put || asked == Asked::Ack;
    if (is_change) books_.end_change(change_, BrokerHistory::Fate::Refused);
    if (errors::is(error, errors::NoLease) && (asked == Asked::Ack || asked == Asked::Nack))
        ++books_.sites["broker.late_ack"];
    else if (errors::is(error, errors::NoKey) && is_change && must_fail_)
        ++books_.sites["broker.taken_back"];
    else if (!errors::is_passing(error))
        breaches_.push_back("a client of queues receives " + std::string(error));
}

void QueueWorker::take(const resp::Value& reply) {
    if (--replies_left_ > 0) return;  // skips the replies to MULTI and its queued commands
    const Asked asked = std::exchange(asked_, Asked::Nothing);
    if (asked != Asked::Take) books_.tell(publisher_, reply.describe());
    if (reply.is_error()) return take_error(asked, reply.text.view());
    if (asked == Asked::Configure) ++configured_;
    if (asked == Asked::Take) take_messages(reply);
    if (asked != Asked::Put && asked != Asked::Ack) return;
    if (must_fail_ || reply.is_null() || std::ranges::any_of(reply.items, &resp::Value::is_error))
        breaches_.push_back("a transaction with a queue command is answered " + reply.describe());
    books_.end_change(change_, BrokerHistory::Fate::Confirmed);
    books_.sites["broker.transferred"] += !reply.items.empty();
}

std::string QueueAuditor::missing() const {
    const bool is_stale = deliveries_read_ != books_.history.deliveries.size();
    return left_.empty() && is_stale ? "messages still arrive" : left_;
}

void QueueAuditor::step() {
    if (is_asking_ || !books_.seen.stopping || books_.is_closed || !prng_.chance(0.2)) return;
    is_asking_ = true;
    deliveries_asked_ = books_.history.deliveries.size();
    std::string commands = "MULTI\r\n";
    for (const char* queue : kBrokerQueues)
        commands += std::string("QUEUE.INFO ") + queue + "\r\n";
    for (const std::string& account : books_.accounts)
        commands += "LRANGE " + account + " 0 -1\r\n";
    say(commands + "EXEC\r\n");
}

void QueueAuditor::take(const resp::Value& reply) {
    if (reply.kind == resp::ValueKind::Simple) return;  // MULTI, or a queued command
    is_asking_ = false;
    deliveries_read_ = deliveries_asked_;
    books_.tell(0, "the audit reads " + reply.describe());
    if (reply.items.empty()) {
        left_ = "the reading of queues and accounts is answered " + reply.describe();
        return;
    }
    left_.clear();
    BrokerHistory& history = books_.history;
    history.stored = 0;
    auto item = reply.items.begin();
    for (const char* queue : kBrokerQueues) {
        for (const char* figure : {"ready", "delayed", "unacked", "bytes"})
            if (const int64_t number = value_named(*item, figure).integer; number != 0)
                left_ += std::string(queue) + " still has " + std::to_string(number) + " " +
                         figure + ". ";
        history.stored += value_named(*item++, "put").integer;
    }
    history.accounts.clear();
    for (const std::string& account : books_.accounts) {
        std::vector<size_t>& entries = history.accounts[account];
        for (const resp::Value& entry : item++->items)
            entries.push_back(std::stoull(entry.text.str()));
    }
}

template <typename Role>
std::weak_ptr<Role> BrokerClients::add(Cluster& cluster, std::vector<port::Address> doors) {
    return cluster.add_client<Role>("q" + std::to_string(++machines_), std::move(doors), books_);
}

void BrokerClients::start(Cluster& cluster, uint64_t each, uint64_t shards) {
    books_.has_groups = cluster.machines().size() * shards >= 6;
    books_.accounts = {"account1", "account2"};
    for (const std::string& keyspace : cluster.keyspaces())
        books_.accounts.push_back(keyspace + ":account");
    std::vector<port::Address> resp_doors, amqp_doors;
    for (const auto& machine : cluster.machines()) {
        resp_doors.push_back(machine->door);
        amqp_doors.push_back(machine->amqp_door());
        keepers_.push_back(add<AmqpKeeper>(cluster, {machine->amqp_door()}));
    }
    for (uint64_t i = 0; i < each; ++i) {
        publishers_.push_back(add<AmqpPublisher>(cluster, amqp_doors));
        add<AmqpConsumer>(cluster, amqp_doors);
        workers_.push_back(add<QueueWorker>(cluster, resp_doors));
    }
    auditor_ = add<QueueAuditor>(cluster, resp_doors);
}

std::string BrokerClients::missing() const {
    for (const auto& publisher : publishers_)
        if (!publisher.lock()->is_done()) return "the last message of a publisher is not confirmed";
    for (const auto& worker : workers_)
        if (!worker.lock()->is_done()) return "a QUEUE.PUT is not answered";
    if (has_message_on_detour(books_.history))
        return "a dead letter has not reached all its queues";
    return auditor_.lock()->missing();
}

std::string BrokerClients::late_return(Duration within) const {
    if (keepers_.empty()) return "this needs clients of queues: world brokers=N";
    for (size_t i = 0; i < keepers_.size(); ++i)
        if (!keepers_[i].lock()->has_dropped())
            return "n" + std::to_string(i + 1) + " never died while its consumer held a message";
    if (books_.sites.contains("broker.forced")) return "a node that lives has closed a connection";
    return judge_returns(books_.history, within).value_or("");
}

}  // namespace asterias::sim
