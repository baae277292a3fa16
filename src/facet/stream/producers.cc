// The records of idempotent producers, and the commands XCFGSET and XIDMPRECORD.
#include "facet/stream/producers.h"

#include "base/check.h"
#include "base/text.h"
#include "facet/stream/replies.h"
#include "wire/xxh3/xxh3.h"

namespace asterias::kv {
namespace {

struct ProducerSetting {
    std::string_view word, name, unit;
    int64_t most;
    uint64_t Producers::Figures::* member;
};
constexpr ProducerSetting kProducerSettings[] = {
    {"idmp-duration", "IDMP-DURATION", "seconds", 86'400, &Producers::Figures::duration_s},
    {"idmp-maxsize", "IDMP-MAXSIZE", "entries", 10'000, &Producers::Figures::ids_most}};

std::optional<Reply> parse_producer_settings(const std::vector<Bytes>& words,
                                             Producers::Figures& figures) {
    if (words.empty()) return Reply::error("ERR At least one parameter must be specified");
    std::vector<const ProducerSetting*> seen;
    for (size_t at = 0; at < words.size(); at += 2) {
        const auto* setting = std::ranges::find_if(
            kProducerSettings,
            [&](const ProducerSetting& one) { return is_word(words[at], one.word); });
        if (setting == std::end(kProducerSettings) || at + 1 == words.size())
            return Reply::error(kSyntaxError);
        const std::string about = "ERR " + std::string(setting->name);
        if (std::ranges::count(seen, setting) > 0)
            return error_of(about + " specified multiple times");
        seen.push_back(setting);
        int64_t value = 0;
        if (!parse_integer(words[at + 1].view(), value)) return Reply::error(kNotInteger);
        if (value < 1 || value > setting->most)
            return error_of(about + " must be between 1 and " + std::to_string(setting->most) +
                            " " + std::string(setting->unit));
        figures.*(setting->member) = static_cast<uint64_t>(value);
    }
    return std::nullopt;
}

}  // namespace

Producers::Producers(Stream& stream, int64_t now_ms)
    : records_(stream.elements()),
      prefix_(element_key(stream.order_prefix(), "i")),
      now_ms_(now_ms),
      all_(records_, key_of("a")) {
    const auto record = records_.get(prefix_);
    if (!record) return;
    wire::Reader in(*record);
    figures = {in.varint(), in.varint(), in.varint(), in.varint(), in.varint()};
    producers_made_ = in.varint();
    all_.read(in);
    is_used_ = true;
}

void Producers::store() {
    wire::Writer out;
    out.varint(figures.duration_s).varint(figures.ids_most).varint(figures.producers);
    all_.write(out.varint(figures.added).varint(figures.duplicates).varint(producers_made_));
    records_.put(prefix_, out.take());
}

Bytes Producers::key_of(std::string_view kind, std::string_view rest) const {
    return wire::Writer().raw(prefix_.view()).raw(kind).raw(rest).take();
}

Bytes Producers::numbered_key(char kind, uint64_t number, std::string_view rest) const {
    return wire::Writer()
        .raw(prefix_.view())
        .u8(static_cast<uint8_t>(kind))
        .varint(number)
        .raw(rest)
        .take();
}

std::optional<Producers::Producer> Producers::find_producer(const Bytes& name) const {
    const auto record = records_.get(key_of("p", name.view()));
    if (!record) return std::nullopt;
    wire::Reader in(*record);
    const uint64_t number = in.varint();
    return Producer{number, IdSet(records_, numbered_key('q', number), in)};
}

void Producers::store_producer(const Bytes& name, Producer& producer) {
    if (producer.entries.size() == 0) {
        --figures.producers;
        return records_.remove(key_of("p", name.view()));
    }
    wire::Writer out;
    producer.entries.write(out.varint(producer.number));
    records_.put(key_of("p", name.view()), out.take());
}

bool Producers::has_expired(StreamId entry) const {
    const auto now_ms = static_cast<uint64_t>(std::max<int64_t>(now_ms_, 0));
    return entry.ms < now_ms && now_ms - entry.ms >= figures.duration_s * 1000;
}

std::optional<StreamId> Producers::stored_entry(const Message& message) const {
    const auto producer = find_producer(message.producer);
    const auto record = producer
                            ? records_.get(numbered_key('m', producer->number, message.id.view()))
                            : std::nullopt;
    if (!record) return std::nullopt;
    wire::Reader in(*record);
    return read_id(in);
}

std::optional<StreamId> Producers::find(const Message& message) const {
    const auto entry = stored_entry(message);
    return entry && !has_expired(*entry) ? entry : std::nullopt;
}

void Producers::forget(StreamId entry) {
    const auto record = all_.find(entry);
    if (!record) return;
    wire::Reader in(*record);
    const Message message{in.bytes(), in.bytes()};
    auto producer = find_producer(message.producer);
    CHECK(producer.has_value(), "a remembered message ID has its producer");
    all_.erase(entry);
    producer->entries.erase(entry);
    records_.remove(numbered_key('m', producer->number, message.id.view()));
    store_producer(message.producer, *producer);
}

void Producers::remember(const Message& message, StreamId entry) {
    constexpr int kForgottenAtOnce = 8;
    for (int left = kForgottenAtOnce; left > 0 && all_.size() > 0; --left) {
        const StreamId oldest = all_.edge_id(Direction::Up);
        if (!has_expired(oldest)) break;
        forget(oldest);
    }
    if (const auto earlier = stored_entry(message)) forget(*earlier);
    forget(entry);
    if (const auto full = find_producer(message.producer);
        full && full->entries.size() >= figures.ids_most)
        forget(full->entries.edge_id(Direction::Up));
    auto producer = find_producer(message.producer);
    if (!producer) {
        ++figures.producers;
        ++producers_made_;
        producer.emplace(producers_made_, IdSet(records_, numbered_key('q', producers_made_)));
    }
    all_.insert(entry, wire::Writer().bytes(message.producer).bytes(message.id).take());
    producer->entries.insert(entry, kPresent);
    wire::Writer id;
    write_id(id, entry);
    records_.put(numbered_key('m', producer->number, message.id.view()), id.take());
    store_producer(message.producer, *producer);
    ++figures.added;
}

void Producers::forget_all() {
    if (all_.size() == 0) return;
    records_.remove_range(next_key(prefix_), after_prefix(prefix_));
    wire::Reader nothing{Bytes()};
    all_.read(nothing);
    figures.producers = 0;
}

Bytes message_id_of(std::span<const Bytes> fields) {
    std::vector<std::string> pairs;
    for (size_t i = 0; i + 1 < fields.size(); i += 2)
        pairs.push_back(xxh3::raw128(fields[i].view()) + xxh3::raw128(fields[i + 1].view()));
    std::ranges::sort(pairs);
    return Bytes::copy(xxh3::raw128(join_text(pairs, "")));
}

// Other settings make the stream forget its message IDs, as in Redis.
Reply xcfgset(Run& run) {
    Stream stream(run, 0);
    if (stream.is_other_type()) return Reply::error(kWrongType);
    if (!stream.exists()) return Reply::error("ERR no such key");
    Producers producers(stream, run.context.now_ms);
    const Producers::Figures before = producers.figures;
    if (auto error = parse_producer_settings(run.c.values, producers.figures)) return *error;
    if (producers.figures.duration_s != before.duration_s ||
        producers.figures.ids_most != before.ids_most)
        producers.forget_all();
    producers.store();
    stream.store("");
    return Reply::ok();
}

Reply xidmprecord(Run& run) {
    const Producers::Message message{run.c.values[0], run.c.values[1]};
    Stream stream(run, 0);
    if (stream.is_other_type()) return Reply::error(kWrongType);
    if (!stream.exists()) return Reply::error("ERR no such key");
    const auto entry = parse_id(run.c.values[2].view());
    if (!entry) return Reply::error(kInvalidId);
    if (message.producer.empty()) return Reply::error("ERR producer ID must be non-empty");
    if (message.id.empty()) return Reply::error("ERR idempotent ID must be non-empty");
    if (is_too_long(message.producer) || is_too_long(message.id)) return Reply::error(kNameTooLong);
    if (!stream.has(*entry)) return Reply::error("ERR No such message in stream");
    Producers producers(stream, run.context.now_ms);
    if (const auto known = producers.find(message))
        return known == entry
                   ? Reply::ok()
                   : Reply::error(
                         "ERR IID already exists for this producer with a different stream ID");
    producers.remember(message, *entry);
    producers.store();
    stream.store("");
    return Reply::ok();
}

}  // namespace asterias::kv
