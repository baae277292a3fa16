#include "service/ap/all_keys.h"

#include <cmath>
#include <set>

namespace asterias::ap {
namespace {

using kv::Reply;

constexpr std::string_view kKeysAway =
    "CLUSTERDOWN nothing was done: so many nodes cannot be reached that some keys of a keyspace of "
    "the mode ap have no copy on the others. Run asterias why to see which";
constexpr std::string_view kFlushCutShort =
    "UNKNOWN a keyspace of the mode ap was emptied in part, because a copy stopped answering. Send "
    "the command again";

port::Task<Reply> flush_copies(Links& links, Copies copies, uint64_t database) {
    std::vector<Bytes> places(copies.size());
    while (!copies.empty()) {
        Links::Questions questions;
        for (size_t i = 0; i < copies.size(); ++i)
            questions.emplace_back(
                copies[i],
                Links::prepare({.verb = Verb::Flush, .from = places[i], .number = database},
                               Call::Shrink));
        const auto heard = co_await links.ask(questions, links.now() + kOrderTime);
        copies.clear();
        places.clear();
        for (size_t i = 0; i < heard.size(); ++i) {
            if (!heard[i].report) co_return Reply::error(kFlushCutShort);
            if (heard[i].report->stop != Stop::More) continue;
            copies.push_back(questions[i].first);
            places.push_back(heard[i].report->next);
        }
    }
    co_return Reply::ok();
}

Reply joined_keys(const std::vector<Heard>& heard, bool scans) {
    Reply next;
    std::set<Bytes> keys;
    for (const Heard& one : heard) {
        const Reply& own = scans ? one.reply.items[0] : next;
        if (own.kind == Reply::Kind::Bulk &&
            (next.kind == Reply::Kind::Nil || own.text < next.text))
            next = own;
        for (const Reply& key : scans ? one.reply.items[1].items : one.reply.items)
            keys.insert(key.text);
    }
    Reply list = Reply::list();
    for (const Bytes& key : keys)
        if (next.kind == Reply::Kind::Nil || key < next.text)
            list.items.push_back(Reply::bulk(key));
    return scans ? Reply{Reply::Kind::Array, 0, {}, {std::move(next), std::move(list)}} : list;
}

// `scale` makes the keys of the keyspace of the keys in the copies that have answered.
Reply joined_counts(const kv::Command& command, const std::vector<Heard>& heard, double scale) {
    const auto scaled = [scale](int64_t sum) {
        return Reply::number(std::llround(static_cast<double>(sum) * scale));
    };
    int64_t keys = 0;
    Reply any;
    std::map<int64_t, std::pair<int64_t, int64_t>> databases;
    for (const Heard& one : heard) {
        const std::vector<Reply>& items = one.reply.items;
        const bool is_random = command.op == kv::Op::RandomKey;
        keys += is_random ? items[0].integer : one.reply.integer;
        if (is_random && items[1].kind == Reply::Kind::Bulk) any = items[1];
        for (size_t i = 0; i + 2 < items.size(); i += 3) {
            databases[items[i].integer].first += items[i + 1].integer;
            databases[items[i].integer].second += items[i + 2].integer;
        }
    }
    if (command.op == kv::Op::RandomKey) return {Reply::Kind::Array, 0, {}, {scaled(keys), any}};
    if (command.number == 0) return scaled(keys);
    databases.erase(kCopyDatabase);
    Reply figures = Reply::list();
    for (const auto& [database, sums] : databases)
        figures.items.insert(figures.items.end(),
                             {Reply::number(database), scaled(sums.first), scaled(sums.second)});
    return figures;
}

}  // namespace

port::Task<Reply> run_on_all_keys(Links& links, ViewPtr view, kv::Command command,
                                  Instant deadline) {
    const Placement& placement = *view->placement;
    const size_t members = placement.present().size(), owners = placement.owners(0).size();
    const bool flushes = command.op == kv::Op::Flush;
    while (!links.is_closed() && links.now() < deadline) {
        Copies copies = placement.present();
        std::erase_if(copies, [&links](const RingCopy* copy) { return !links.can_reach(copy); });
        if (members - copies.size() >= owners) co_return Reply::error(kKeysAway);
        if (flushes) {
            for (const RingCopy& copy : placement.ring().copies)
                if (!is_among(copies, &copy) && links.can_reach(&copy)) copies.push_back(&copy);
            co_return co_await flush_copies(links, std::move(copies),
                                            command.number ? kCopyDatabase : command.database);
        }
        const auto heard = co_await links.ask_plainly(copies, command, deadline);
        const auto failed = std::ranges::find(heard, Reply::Kind::Error,
                                              [](const Heard& one) { return one.reply.kind; });
        if (failed != heard.end() && !failed->is_unavailable() && !failed->is_in_doubt())
            co_return failed->reply;
        if (failed != heard.end()) continue;
        if (command.op == kv::Op::Scan || command.op == kv::Op::Keys)
            co_return joined_keys(heard, command.op == kv::Op::Scan);
        co_return joined_counts(
            command, heard,
            static_cast<double>(members) / static_cast<double>(copies.size() * owners));
    }
    co_return Reply::error(execute::kTooSlow);
}

}  // namespace asterias::ap
