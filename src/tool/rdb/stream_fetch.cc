#include "tool/rdb/stream_fetch.h"

#include <algorithm>
#include <map>

#include "client/reply_map.h"
#include "facet/stream/ids.h"
#include "wire/errors/kinds.h"
#include "wire/writer.h"

namespace asterias::app {
namespace {

using PartKind = rdb::StreamPart::Kind;

constexpr uint64_t kStreamPageMost = 4096, kStreamPageBytes = 2 * 1024 * 1024;

rdb::StreamId id_of(const resp::Value& text) {
    return kv::parse_id(text.text.view()).value_or(rdb::StreamId{});
}

class StreamFetch {
public:
    StreamFetch(Link& link, const std::string& key) : link_(link), key_(key) {}

    Result<bool> read(const rdb::Visitor& visit) {
        TRY(read_groups());
        const resp::Value info = TRY(ask({"XINFO", "STREAM", key_}));
        const rdb::StreamPart head{PartKind::Head, id_of(part_of(info, "last-generated-id")),
                                   id_of(part_of(info, "max-deleted-entry-id")),
                                   static_cast<uint64_t>(part_of(info, "entries-added").integer)};
        if (!TRY(read_entries(head.id, visit)) || is_gone_ || !visit({.stream = head}))
            return false;
        for (const auto& [name, group] : groups_) {
            if (!visit({.name = name, .stream = group.position})) return false;
            for (const auto& [consumer_name, consumer] : group.consumers) {
                if (!visit({.name = consumer_name, .stream = consumer.seen})) return false;
                for (const rdb::StreamPart& pending : consumer.pending)
                    if (!visit({.stream = pending})) return false;
            }
        }
        return true;
    }

private:
    struct Consumer {
        rdb::StreamPart seen{PartKind::Consumer};
        std::vector<rdb::StreamPart> pending;
    };
    struct Group {
        rdb::StreamPart position;
        std::map<std::string, Consumer> consumers;
    };

    // The reply has no items if the key or the group has gone.
    Result<resp::Value> checked(resp::Value reply) {
        if (!reply.is_error() || errors::is(reply, errors::NoGroup)) return reply;
        if (!errors::is(reply, errors::WrongType, errors::NoKey)) return refusal(reply);
        is_gone_ = true;
        return reply;
    }
    Result<resp::Value> ask(Link::Command command) {
        return checked(TRY(link_.ask(std::move(command))));
    }

    // Reads a range page by page, and calls `take` for each item. Each item begins with its id.
    Result<bool> read_pages(const std::function<Link::Command(std::string, std::string)>& command,
                            const std::function<std::optional<size_t>(const resp::Value&)>& take) {
        uint64_t count = 16;
        for (std::optional<rdb::StreamId> from{std::in_place}; from;) {
            auto reply = TRY(link_.ask(command(kv::id_text(*from).str(), std::to_string(count))));
            if (errors::is(reply, errors::Err) && count > 1) {
                count = 1;  // the page may be too large
                continue;
            }
            const resp::Value page = TRY(checked(std::move(reply)));
            uint64_t bytes = 1;
            for (const resp::Value& item : page.items) {
                if (item.items.size() < 2) return refusal(page);
                const auto taken = take(item);
                if (!taken) return false;
                bytes += *taken;
                from = kv::id_after(id_of(item.items[0]));
            }
            if (page.items.size() < count) break;
            count = std::clamp<uint64_t>(count * kStreamPageBytes / bytes, 1,
                                         std::min(4 * count, kStreamPageMost));
        }
        return true;
    }

    Result<bool> read_entries(rdb::StreamId last, const rdb::Visitor& visit) {
        const auto command = [&](std::string from, std::string count) -> Link::Command {
            return {"XRANGE",        key_, std::move(from), kv::id_text(last).str(), "COUNT",
                    std::move(count)};
        };
        return read_pages(command, [&](const resp::Value& entry) -> std::optional<size_t> {
            wire::Writer fields;
            for (const resp::Value& field : entry.items[1].items)
                fields.bytes(field.text);
            const rdb::StreamPart part{PartKind::Entry, id_of(entry.items[0])};
            if (!visit({.value = fields.view(), .stream = part})) return std::nullopt;
            return fields.size();
        });
    }

    Result<> read_groups() {
        const resp::Value groups = TRY(ask({"XINFO", "GROUPS", key_}));
        for (const resp::Value& info : groups.items) {
            const std::string name = part_of(info, "name").text.str();
            const resp::Value& read = part_of(info, "entries-read");
            Group& group = groups_[name];
            group.position = {
                .kind = PartKind::Group,
                .id = id_of(part_of(info, "last-delivered-id")),
                .count = read.is_null() ? rdb::kUnknownCount : static_cast<uint64_t>(read.integer)};
            TRY(read_pending(name, group));
            const resp::Value consumers = TRY(ask({"XINFO", "CONSUMERS", key_, name}));
            for (const resp::Value& consumer : consumers.items)
                group.consumers[part_of(consumer, "name").text.str()].seen.time_ms =
                    link_.now_ms() - part_of(consumer, "idle").integer;
        }
        return {};
    }

    Result<bool> read_pending(const std::string& name, Group& group) {
        const auto command = [&](std::string from, std::string count) -> Link::Command {
            return {"XPENDING", key_, name, std::move(from), "+", std::move(count)};
        };
        return read_pages(command, [&](const resp::Value& row) -> std::optional<size_t> {
            if (row.items.size() != 4) return std::nullopt;
            const int64_t idle_ms = row.items[2].integer;  // -1 after XNACK
            group.consumers[row.items[1].text.str()].pending.push_back(
                {.kind = PartKind::Pending,
                 .id = id_of(row.items[0]),
                 .count = static_cast<uint64_t>(row.items[3].integer),
                 .time_ms = idle_ms < 0 ? 0 : link_.now_ms() - idle_ms});
            return row.items[1].text.size();
        });
    }

    Link& link_;
    const std::string& key_;
    std::map<std::string, Group> groups_;
    bool is_gone_ = false;
};

}  // namespace

Result<bool> fetch_stream(Link& link, const std::string& key, const rdb::Visitor& visit) {
    return StreamFetch(link, key).read(visit);
}

}  // namespace asterias::app
