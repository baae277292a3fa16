// XREAD and XREADGROUP. The gateway parses their options into the values that blocking.h lists.
#include "facet/parse/request.h"
#include "facet/stream/blocking.h"
#include "facet/stream/group.h"
#include "facet/stream/replies.h"

namespace asterias::kv {
namespace {

// The default COUNT for a reader that has blocked, as in Redis.
constexpr uint64_t kCountAfterWaiting = 1000;

Refused refused(std::string_view text) { return {std::string(text)}; }

Refused only_for_groups(std::string_view option) {
    return {"ERR The " + std::string(option) +
            " option is only supported by XREADGROUP. You called XREAD instead."};
}

// Returns the position of the first key.
std::variant<size_t, Refused> parse_read_options(const resp::Request& words, bool for_group,
                                                 std::vector<Bytes>& values) {
    bool has_group = false;
    for (size_t at = 1; at < words.size(); ++at) {
        const size_t more = words.size() - at - 1;
        int64_t number = 0;
        if (is_word(words[at], "block") && more > 0) {
            if (!parse_integer(words[++at].view(), number))
                return refused("ERR timeout is not an integer or out of range");
            if (number < 0) return refused("ERR timeout is negative");
            values[kReadBlock] = words[at];
        } else if (is_word(words[at], "count") && more > 0) {
            if (!parse_integer(words[++at].view(), number)) return refused(kNotInteger);
            values[kReadCount] = words[at];
        } else if (is_word(words[at], "streams") && more > 0) {
            if (more % 2 != 0)
                return refused(
                    "ERR Unbalanced XREAD list of streams: for each stream key an ID or '$' must "
                    "be specified.");
            if (for_group && !has_group) return refused("ERR Missing GROUP option for XREADGROUP");
            return at + 1;
        } else if (is_word(words[at], "group") && more > 1) {
            if (!for_group) return only_for_groups("GROUP");
            has_group = true;
            values[kReadGroup] = words[++at];
            values[kReadConsumer] = words[++at];
        } else if (is_word(words[at], "noack")) {
            if (!for_group) return only_for_groups("NOACK");
            values[kReadNoAck] = words[at];
        } else {
            break;
        }
    }
    return refused(kSyntaxError);
}

class StreamsRead {
public:
    StreamsRead(Run& run, bool for_group)
        : run_(run), values_(run.c.values), for_group_(for_group) {}

    Reply read() {
        int64_t count = 0;
        if (values_.size() != kReadIds + run_.keys.size()) return Reply::error(kSyntaxError);
        if (!parse_integer(values_[kReadCount].view(), count)) return Reply::error(kNotInteger);
        if (is_too_long(values_[kReadConsumer])) return Reply::error(kNameTooLong);
        count_ = has_waited() ? kCountAfterWaiting : UINT64_MAX;
        if (count > 0) count_ = static_cast<uint64_t>(count);
        for (size_t key = 0; key < run_.keys.size(); ++key)
            if (auto error = check(key)) return *error;
        const size_t writes = run_.writes.size();
        for (size_t key = 0; key < run_.keys.size(); ++key) {
            if (for_group_ ? read_group(key) : read_plain(key)) continue;
            run_.writes.resize(writes);
            run_.notices.clear();
            return Reply::error(kTooManyEntries);
        }
        if (!found_.items.empty()) return std::move(found_);
        return values_[kReadTry].view() == kFirstTry ? ids_to_go_on() : Reply::nil_array();
    }

private:
    bool has_waited() const { return values_[kReadTry].view() == kLaterTry; }

    // Validates one key, and records the id after which to read (nullopt for ">").
    std::optional<Reply> check(size_t key) {
        Stream stream(run_, key);
        if (for_group_ && has_waited() && !stream.exists())
            return Reply::error("UNBLOCKED the stream key no longer exists");
        if (stream.is_other_type() && !has_waited()) return Reply::error(kWrongType);
        if (for_group_ && !(stream.exists() && ConsumerGroup::find(stream, values_[kReadGroup]))) {
            if (!has_waited())
                return no_key_or_group(run_, key, values_[kReadGroup],
                                       " in XREADGROUP with GROUP option");
            return Reply::error(
                "NOGROUP the consumer group this client was blocked on no longer exists");
        }
        const std::string_view text = values_[kReadIds + key].view();
        if (text == "$" && for_group_)
            return Reply::error(
                "ERR The $ ID is meaningless in the context of XREADGROUP: you want to read the "
                "history of this consumer by specifying a proper ID, or use the > ID to get new "
                "messages. The $ ID would just return an empty result set.");
        if (text == ">" && !for_group_)
            return Reply::error(
                "ERR The > ID can be specified only when calling XREADGROUP using the GROUP "
                "<group> <consumer> option.");
        const auto& id = behind_.emplace_back(text == "$" ? stream.head.last_id : parse_id(text));
        if (!id && text != ">") return Reply::error(kInvalidId);
        return std::nullopt;
    }

    Reply ids_to_go_on() const {
        Reply ids = Reply::list();
        for (const auto& id : behind_)
            ids.items.push_back(id ? id_reply(*id) : Reply::bulk(Bytes::literal(">")));
        return ids;
    }

    // The consumer name counts against the reply limit, because each pending entry stores it.
    bool add(Reply& entries, Reply entry) {
        if (left_ == 0 || !room_.take(values_[kReadConsumer].size())) return false;
        --left_;
        return room_.add(entries, std::move(entry));
    }

    void answer(size_t key, Reply entries) {
        found_.items.push_back(Reply::bulk(run_.c.keys[key]));
        found_.items.push_back(std::move(entries));
    }

    // Returns and visits the entries after `id`, as many as fit into the reply.
    Reply entries_behind(size_t key, Stream& stream, StreamId id,
                         const std::function<void(StreamId)>& visitor) {
        constexpr size_t kStreamBytes = 64;
        Reply entries = Reply::list();
        const auto first = id_after(id);
        if (!first || id >= stream.head.last_id) return entries;
        stream.visit({.first = *first}, Direction::Up, count_, [&](const Entry& entry) {
            if (entries.items.empty()) room_.take(kStreamBytes + run_.c.keys[key].size());
            if (!add(entries, entry_reply(entry))) return false;
            visitor(entry.id);
            return true;
        });
        return entries;
    }

    // read_plain() and read_group() return false if the reply would be too large.
    bool read_plain(size_t key) {
        Stream stream(run_, key);
        if (!stream.exists()) return true;
        Reply entries = entries_behind(key, stream, *behind_[key], [](StreamId) {});
        if (!entries.items.empty()) answer(key, std::move(entries));
        return true;
    }

    bool read_group(size_t key) {
        Stream stream(run_, key);
        ConsumerGroup group = *ConsumerGroup::find(stream, values_[kReadGroup]);
        const uint64_t consumers = group.consumers();
        auto entries = behind_[key] ? deliver_again(key, stream, group)
                                    : std::optional(deliver_new(key, stream, group));
        if (!entries) return false;
        if (entries->items.empty() && !behind_[key]) return true;
        answer(key, std::move(*entries));
        group.open_consumer(values_[kReadConsumer]).seen_ms = run_.context.now_ms;
        group.store();
        stream.store(group.consumers() > consumers ? "xgroup-createconsumer" : "");
        return true;
    }

    Reply deliver_new(size_t key, Stream& stream, ConsumerGroup& group) {
        return entries_behind(key, stream, group.last_id, [&](StreamId id) {
            group.advance(id);
            if (values_[kReadNoAck].empty())
                group.deliver({id, values_[kReadConsumer], run_.context.now_ms},
                              group.find_delivery(id));
        });
    }

    // An empty list tells the client that nothing is pending, so a full reply must not cause one.
    std::optional<Reply> deliver_again(size_t key, Stream& stream, ConsumerGroup& group) {
        Reply entries = Reply::list();
        bool is_cut = !room_.take(reply_bytes(run_.c.keys[key].size()) * 2);
        const auto first = id_after(*behind_[key]);
        if (!first) return entries;
        const Consumer& consumer = group.open_consumer(values_[kReadConsumer]);
        group.visit_deliveries({.first = *first}, &consumer, [&](const Delivery& before) {
            const auto entry = stream.find(before.id);
            is_cut = !add(entries, entry ? entry_reply(*entry)
                                         : Reply::array(id_reply(before.id), Reply::nil_array()));
            if (entry && !is_cut)
                group.deliver({before.id, before.consumer, run_.context.now_ms, before.count + 1},
                              before);
            return !is_cut && entries.items.size() < count_;
        });
        return is_cut && entries.items.empty() ? std::nullopt : std::optional(std::move(entries));
    }

    Run& run_;
    const std::vector<Bytes>& values_;
    const bool for_group_;
    uint64_t count_ = 0;  // for each stream
    uint64_t left_ = kStreamReadEntriesMax;
    std::vector<std::optional<StreamId>> behind_;
    ReplyRoom room_;
    Reply found_ = Reply::list(Reply::Kind::Named);
};

}  // namespace

Translation parse_xread(const CommandWords& asked) {
    std::vector<Bytes> values(kReadIds);
    values[kReadCount] = Bytes::literal("0");
    auto parsed =
        parse_read_options(asked.words, asked.spec.id == resp::CommandId::XReadGroup, values);
    if (auto* refusal = std::get_if<Refused>(&parsed)) return std::move(*refusal);
    const size_t first = std::get<size_t>(parsed), streams = (asked.words.size() - first) / 2;
    Translated made = asked.on_keys(Op::Call, first, streams);
    for (size_t at = first + streams; at < asked.words.size(); ++at)
        values.push_back(asked.words[at]);
    made.command.number = asked.spec.call;
    made.command.values = std::move(values);
    return made;
}

Reply xread(Run& run) { return StreamsRead(run, false).read(); }
Reply xreadgroup(Run& run) { return StreamsRead(run, true).read(); }

}  // namespace asterias::kv
