#include "tool/follow/source_dump.h"

#include <ranges>

#include "client/console/text.h"
#include "client/endpoints.h"
#include "core/store/slot.h"
#include "proto/psync/replication.h"
#include "tool/rdb/import.h"
#include "tool/transfer/transfer_link.h"
#include "tool/transfer/transfer_report.h"
#include "wire/errors/kinds.h"
#include "wire/rdb/output.h"

namespace asterias::app::follow {
namespace {

using Command = Source::Command;

constexpr size_t kFooterBytes = 10;  // a DUMP payload ends with a version and a checksum
constexpr const char* kScannedAtOnce = "200";

// Dumps keys from Redis, and appends their values to an RDB file.
class Dumper {
public:
    static Result<Dumper> make(Source& source) {
        const auto replies = TRY(source.ask_all({Command{"PEXPIRETIME", "asterias-follow"}}));
        auto file = TRY(empty_file());
        return Dumper(source, std::move(file),
                      !replies[0].is_error() || errors::is(replies[0], errors::Moved));
    }

    // Appends three commands for the key. Pass their replies to add().
    void ask(const KeyName& name, std::vector<Command>& commands) const {
        commands.push_back({"SELECT", std::to_string(name.database)});
        commands.push_back({"DUMP", name.key});
        commands.push_back({tells_deadlines_ ? "PEXPIRETIME" : "PTTL", name.key});
    }

    // `replies` begins with the reply to TIME.
    Result<> add(std::span<const KeyName> names, std::span<const resp::Value> replies) {
        for (const resp::Value& reply : replies)
            if (reply.is_error()) return source_.refused(reply.text.view());
        if (replies.size() != 1 + 3 * names.size() || replies[0].items.size() != 2)
            return source_.refused("its replies do not match the commands");
        const auto time = [&](size_t i) {
            return psync::parse_count(replies[0].items[i].text.view()).value_or(0);
        };
        const uint64_t from_ms = tells_deadlines_ ? 0 : time(0) * 1000 + time(1) / 1000;
        for (size_t i = 0; i < names.size(); ++i) {
            const std::string_view payload = replies[2 + 3 * i].text.view();
            const int64_t deadline = replies[3 + 3 * i].integer;
            if (payload.size() <= kFooterBytes || deadline < -1) continue;
            rdb::write_database(file_.tail(), names[i].database);
            rdb::write_key(file_.tail(), names[i].key, static_cast<rdb::Encoding>(payload[0]),
                           deadline < 0 ? 0 : static_cast<int64_t>(from_ms + deadline));
            TRY(add_payload(payload.substr(1)));
        }
        return {};
    }

    // Requires: `payload` includes its footer.
    Result<> add_payload(std::string_view payload) {
        const size_t end = payload.size() - kFooterBytes;
        version_ = std::max<uint16_t>(version_, static_cast<uint8_t>(payload[end]));
        file_.tail().raw(payload.substr(0, end));
        return file_.spill();
    }

    void announce(uint64_t keys) {
        file_.tail().u8(std::to_underlying(rdb::Opcode::DatabaseSizes));
        rdb::write_length(file_.tail(), keys);
        rdb::write_length(file_.tail(), 0);
    }

    // Later keys go into a new file.
    Result<TransferFile> finish() {
        file_.tail().u8(std::to_underlying(rdb::Opcode::End)).u64(0);
        wire::Writer header;
        rdb::write_header(header, version_);
        TRY(file_.overwrite(0, header.view()));
        auto next = TRY(empty_file());
        return std::exchange(file_, std::move(next));
    }

private:
    static Result<TransferFile> empty_file() {
        auto file = TRY(scratch_file());
        rdb::write_header(file.tail(), rdb::kRedis5);
        return file;
    }

    Dumper(Source& source, TransferFile file, bool tells_deadlines)
        : source_(source), file_(std::move(file)), tells_deadlines_(tells_deadlines) {}

    Source& source_;
    TransferFile file_;
    const bool tells_deadlines_;  // the server has PEXPIRETIME (Redis 7)
    uint16_t version_ = rdb::kRedis5;
};

}  // namespace

Result<std::vector<KeyName>> scan_page(Source& source, uint64_t database, std::string& cursor) {
    const auto replies = TRY(source.ask_all(
        {Command{"SELECT", std::to_string(database)}, {"SCAN", cursor, "COUNT", kScannedAtOnce}}));
    const resp::Value& page = replies[0].is_error() ? replies[0] : replies[1];
    if (page.items.size() != 2) return source.refused(page.text.view());
    cursor = page.items[0].text.str();
    std::vector<KeyName> names;
    names.reserve(page.items[1].items.size());
    for (const resp::Value& key : page.items[1].items)
        names.push_back({database, key.text.str()});
    return names;
}

std::string scan_warning(std::string_view refusal) {
    return "Redis refuses replication (" + cut(shown(refusal), 200) +
           "), so its keys are copied once, by SCAN. Writes made meanwhile may be missing";
}

Result<TransferFile> scan_all(Source& source, const Caller& caller, const StopAsked& stop_asked) {
    auto dumper = TRY(Dumper::make(source));
    const auto info = TRY(source.demand({"INFO", "keyspace"}));
    const auto counted = TRY(source.count());
    auto databases = databases_in(info.text.view());
    databases.try_emplace(0);  // a proxy may list no database
    uint64_t total = 0, done = 0;
    for (const auto& [database, keys] : databases)
        total += keys;
    Progress progress("scanning", total);
    for (const auto& [database, keys] : databases) {
        std::string cursor = "0";
        do {
            if (stop_asked()) return fail(Errc::Cancelled, "stopped");
            const auto names = TRY(scan_page(source, database, cursor));
            std::vector<Command> commands = {{"TIME"}};
            for (const KeyName& name : names)
                dumper.ask(name, commands);
            const auto replies = TRY(source.ask_all(commands));
            TRY(dumper.add(names, replies));
            done += names.size();
            progress.show(done, done);
        } while (cursor != "0");
    }
    const auto functions = TRY(source.ask_all({Command{"FUNCTION", "DUMP"}}));
    const std::string_view payload = functions[0].text.view();
    if (!functions[0].is_error() && payload.size() > kFooterBytes) TRY(dumper.add_payload(payload));
    if (errors::is(functions[0], errors::NoPerm))
        caller.tell("left out: the function libraries, because the user may not run FUNCTION DUMP");
    if (counted && counted == TRY(source.count())) dumper.announce(counted->lasting);
    return dumper.finish();
}

Result<> dump_keys(Source& source, std::span<const KeyName> keys,
                   const std::function<Result<>(const Moment&)>& visit) {
    auto dumper = TRY(Dumper::make(source));
    std::map<uint32_t, std::vector<KeyName>> transactions;
    for (const KeyName& name : keys)
        transactions[source.is_of_cluster() ? kv::slot_of(name.key) : 0].push_back(name);
    std::vector<Command> commands;
    std::vector<size_t> ends;
    ends.reserve(transactions.size());
    for (const auto& [slot, names] : transactions) {
        commands.insert(commands.end(), {{"MULTI"}, {"INFO", "replication"}, {"TIME"}});
        for (const KeyName& name : names)
            dumper.ask(name, commands);
        ends.push_back(commands.size());
        commands.push_back({"EXEC"});
    }
    const auto replies = TRY(source.ask_all(commands));
    for (const resp::Value& reply : replies)
        if (reply.is_error()) return source.refused(reply.text.view());
    for (const size_t end : ends)
        if (replies[end].items.empty()) return source.refused("its transaction has no replies");
    const auto place_of = [&](size_t i) {
        const std::string_view info = replies[ends[i]].items[0].text.view();
        return std::pair(std::string(info_field(info, "master_replid")),
                         psync::parse_count(info_field(info, "master_repl_offset")).value_or(0));
    };
    std::vector<KeyName> together;
    for (size_t i = 0; const auto& [slot, names] : transactions) {
        TRY(dumper.add(names, std::span(replies[ends[i]].items).subspan(1)));
        together.insert(together.end(), names.begin(), names.end());
        const auto place = place_of(i++);
        if (i < ends.size() && place_of(i) == place) continue;
        auto file = TRY(dumper.finish());
        TRY(visit({std::exchange(together, {}), std::move(file), place.first, place.second}));
    }
    return {};
}

}  // namespace asterias::app::follow
