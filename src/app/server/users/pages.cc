#include "app/server/users/pages.h"

#include <algorithm>
#include <span>

#include "core/catalogue/restore.h"
#include "service/cluster/calls.h"
#include "wire/errors/kinds.h"
#include "wire/reader.h"
#include "wire/writer.h"

namespace asterias::app {
namespace {

constexpr size_t kPagesOfRequest = 8;  // each has 2 MiB at most
constexpr size_t kStagedBytes = size_t{2} * 1024 * 1024;
constexpr Duration kPageTime = seconds(5);
// A writer that needs several commands sets this key, and writes only while it keeps its version.
constexpr std::string_view kWriterKey = "users.writer";
constexpr const char* kNoRoom =
    "nothing was done: the disk of the leader is full. Delete keys, or make room on that disk";

kv::Command on_system_key(kv::Op op, std::string_view key, int64_t number = 0) {
    kv::Command command;
    command.op = op;
    command.number = number;
    command.keys.push_back(Bytes::copy(key));
    return command;
}

kv::Command setting_of(std::string_view key, Bytes value) {
    kv::Command command = on_system_key(kv::Op::Set, key);
    command.values.push_back(std::move(value));
    return command;
}

// The reply is an array, or nil if a version has changed. Errors: Unavailable.
port::Task<Result<kv::Reply>> run_in_system(node::ClusterAccess& access,
                                            std::vector<kv::Command> commands,
                                            bool may_use_reserve = false) {
    kv::Command all;
    all.op = kv::Op::Batch;
    all.number = may_use_reserve ? catalogue::kMayUseReserve : 0;
    all.batch = std::move(commands);
    auto outcome = co_await access.ask(kSystemGroup, std::move(all), kPageTime);
    if (!outcome) co_return fail(Errc::Unavailable, "nothing was done: this node is stopping");
    const auto is_error = [](const kv::Reply& one) { return one.kind == kv::Reply::Kind::Error; };
    const kv::Reply& reply = outcome->reply;
    if (errors::is(reply, errors::DiskFull)) co_return fail(Errc::Unavailable, kNoRoom);
    const auto inner = std::ranges::find_if(reply.items, is_error);
    if (!is_error(reply) && inner == reply.items.end()) co_return std::move(outcome->reply);
    co_return fail(Errc::Unavailable, "nothing was done: the keyspace system has answered " +
                                          (is_error(reply) ? reply : *inner).text.str());
}

void keep_if_wanted(const Bytes& page, size_t number, const users::Paging& paging,
                    users::Pages& pages) {
    if (users::is_whole_page(page, number) && users::id_of_page(page) == paging.ids[number])
        pages[number] = Bytes::copy(page.view());
}

std::span<const size_t> request_at(const std::vector<size_t>& numbers, size_t at) {
    return std::span(numbers).subspan(at, std::min(kPagesOfRequest, numbers.size() - at));
}

// Returns false if the group has not answered.
port::Task<bool> fetch_from_group(node::ClusterAccess& access, const users::Paging& paging,
                                  std::vector<size_t> numbers, users::Pages& pages) {
    for (size_t at = 0; at < numbers.size(); at += kPagesOfRequest) {
        const std::span<const size_t> asked = request_at(numbers, at);
        std::vector<kv::Command> reads;
        for (const size_t number : asked)
            reads.push_back(
                on_system_key(kv::Op::Get, users::page_key(number, paging.ids[number])));
        const auto reply = co_await run_in_system(access, std::move(reads));
        if (!reply || reply->items.size() != asked.size()) co_return false;
        for (size_t i = 0; i < asked.size(); ++i)
            keep_if_wanted(reply->items[i].text, asked[i], paging, pages);
    }
    co_return true;
}

port::Task<> fetch_from_node(node::ClusterAccess& access, catalogue::Member member,
                             const users::Paging& paging, std::vector<size_t> numbers,
                             users::Pages& pages) {
    for (size_t at = 0; at < numbers.size() && !access.closing(); at += kPagesOfRequest) {
        const std::span<const size_t> asked = request_at(numbers, at);
        wire::Writer question;
        for (const size_t number : asked)
            question.varint(number).u64(paging.ids[number]);
        const auto answer =
            co_await access.call(member, node::kUserPages, question.take(), kPageTime);
        if (!answer) break;
        wire::Reader in(*answer);
        for (const size_t number : asked)
            keep_if_wanted(in.bytes(), number, paging, pages);
    }
}

}  // namespace

port::Task<Fetched> fetch_pages(node::ClusterAccess& access, const users::Paging& paging,
                                const users::Pages& held) {
    Fetched fetched;
    std::vector<size_t> missing = users::missing_pages(paging, held);
    std::erase_if(missing, [&paging](size_t number) { return paging.ids[number] == 0; });
    const auto lacks_more = [&] {
        std::erase_if(missing, [&](size_t number) { return fetched.pages.contains(number); });
        return !missing.empty();
    };
    const bool has_answered = co_await fetch_from_group(access, paging, missing, fetched.pages);
    if (!lacks_more()) co_return fetched;
    const auto members = co_await access.reachable();
    for (const catalogue::Member& member : members)
        if (member.node != access.self() && lacks_more())
            co_await fetch_from_node(access, member, paging, missing, fetched.pages);
    fetched.is_in_doubt = lacks_more() && !has_answered;
    co_return fetched;
}

Bytes answer_for_pages(const users::Pages& held, const Bytes& question) {
    wire::Reader in(question);
    wire::Writer out;
    for (size_t count = 0; count < kPagesOfRequest && in.ok() && !in.at_end(); ++count) {
        const auto found = held.find(in.varint());
        const uint64_t id = in.u64();
        const bool has_it = found != held.end() && users::id_of_page(found->second) == id;
        out.bytes(has_it ? found->second.view() : "");
    }
    return out.take();
}

bool is_disk_full(const Error& error) { return error.context == kNoRoom; }

// While the catalogue keeps its version, it names none of the keys that are set here.
port::Task<Result<bool>> store_with_pages(node::ClusterAccess& access, int64_t version,
                                          const users::Written& written, bool may_use_reserve) {
    std::vector<kv::Command> conditions{
        on_system_key(kv::Op::IfVersion, catalogue::kRecordKey, version)};
    size_t all_bytes = 0;
    for (const auto& [number, page] : written.pages)
        all_bytes += page.size();
    if (all_bytes > kStagedBytes) {
        const Bytes nonce = wire::Writer().u64(access.shard().entropy().next()).take();
        std::vector<kv::Command> claim{setting_of(kWriterKey, nonce)};
        CO_TRY(co_await run_in_system(access, std::move(claim), may_use_reserve));
        std::vector<kv::Command> look{on_system_key(kv::Op::Version, kWriterKey),
                                      on_system_key(kv::Op::Get, kWriterKey)};
        const kv::Reply writer = CO_TRY(co_await run_in_system(access, std::move(look)));
        if (writer.items.size() != 2 || writer.items[1].text != nonce) co_return false;
        conditions.push_back(
            on_system_key(kv::Op::IfVersion, kWriterKey, writer.items[0].items.at(0).integer));
    }
    std::vector<kv::Command> commands = conditions;
    size_t bytes = 0;
    for (const auto& [number, page] : written.pages) {
        commands.push_back(setting_of(users::page_key(number, users::id_of_page(page)), page));
        if ((bytes += page.size()) <= kStagedBytes) continue;
        const kv::Reply staged =
            CO_TRY(co_await run_in_system(access, std::move(commands), may_use_reserve));
        if (staged.kind == kv::Reply::Kind::Nil) co_return false;
        commands = conditions;
        bytes = 0;
    }
    for (const auto& [number, page] : written.pages)
        commands.push_back(
            on_system_key(kv::Op::Del, users::page_key(number, users::id_of_page(page) ^ 1)));
    commands.push_back(setting_of(catalogue::kRecordKey, catalogue::encode(written.catalogue)));
    const auto stored = co_await run_in_system(access, std::move(commands), may_use_reserve);
    if (!stored && is_disk_full(stored.error())) co_return std::unexpected(stored.error());
    if (!stored)
        co_return fail(Errc::Timeout,
                       "the change may or may not take effect; the list of users shows it");
    co_return stored->kind != kv::Reply::Kind::Nil;
}

}  // namespace asterias::app
