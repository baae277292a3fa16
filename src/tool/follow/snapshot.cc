#include "tool/follow/snapshot.h"

#include "client/console/text.h"
#include "facet/hash/hash.h"
#include "tool/rdb/import.h"
#include "tool/rdb/import_value.h"

namespace asterias::app::follow {
namespace {

constexpr size_t kLoadedKeysAtOnce = 1000, kLoadedBytesAtOnce = 1024 * 1024,
                 kLoadedElementsAtOnce = 10'000;

bool has_passed(int64_t deadline_ms, const Link& link) {
    return deadline_ms != 0 && deadline_ms <= link.now_ms();
}

// The errors of a FileReader complete a sentence.
template <typename Value>
Result<Value> explained(Result<Value> read) {
    if (read || read.error().code == Errc::Io) return read;
    return fail(Errc::Corrupt, "the snapshot of Redis is " + read.error().context);
}

class Loader {
public:
    Loader(const TransferFile& file, Target& target)
        : reader_(reader_of(file)), target_(target), link_(target.link()) {}

    Result<> run(const KeyVisitor& loaded) {
        while (true) {
            const auto key = TRY(reader_.next());
            if (!key) return flush();
            if (TRY(take(*key))) TRY(loaded({key->database, key->name}, reader_.offset()));
            if (steps_.size() >= kLoadedKeysAtOnce || bytes_ >= kLoadedBytesAtOnce ||
                elements_ >= kLoadedElementsAtOnce)
                TRY(flush());
        }
    }

private:
    // False if nothing is left of the key.
    Result<bool> take(const rdb::Key& key) {
        const bool is_past = has_passed(key.deadline_ms, link_);
        link_.select(key.database);
        ImportedValue value(link_, key, rdb::crc64(key.name));
        size_t elements = 0;
        Result<> sent;
        const auto read = reader_.value([&](rdb::Element element) {
            if (is_past || has_passed(element.deadline_ms, link_)) return true;
            element.deadline_ms = std::min(element.deadline_ms, kv::kFieldDeadlineMax);
            ++elements;
            sent = value.add(element);
            return sent.has_value();
        });
        TRY(sent);
        if (!read) return std::unexpected(read.error());
        if (elements == 0) return false;
        if (!value.is_small()) return value.publish(true);
        steps_.push_back(step_on(link_.cluster(), {key.database, key.name}, value.command(true)));
        bytes_ += steps_.back().bytes();
        elements_ += elements;
        return true;
    }

    Result<> flush() {
        bytes_ = elements_ = 0;
        return target_.apply(std::exchange(steps_, {}), target_.resume());
    }

    rdb::FileReader reader_;
    Target& target_;
    Link& link_;
    std::vector<Step> steps_;
    size_t bytes_ = 0, elements_ = 0;
};

}  // namespace

Result<rdb::FileReader::Rest> check_snapshot(const TransferFile& file, const Link& link,
                                             const KeyVisitor& checked) {
    rdb::FileReader reader = reader_of(file);
    while (true) {
        const auto key = TRY(explained(reader.next()));
        if (!key) return reader.rest();
        const char* reason = obstacle(*key, link.cluster());
        const auto look = [&](const rdb::Element& element) {
            if (!reason) reason = obstacle(key->type, element, link.cluster());
            return true;
        };
        if (!TRY(explained(reader.value(look)))) reason = kValueTooLong;
        if (reason && !has_passed(key->deadline_ms, link))
            return fail(Errc::Conflict,
                        "the key " + cut(shown(key->name), 200) + " in the database " +
                            std::to_string(key->database) +
                            " of Redis cannot be copied: " + reason +
                            ". Delete it there, or import without --follow, which leaves it out");
        TRY(checked({key->database, key->name}, reader.offset()));
    }
}

Result<> load_snapshot(const TransferFile& file, Target& target, const KeyVisitor& loaded) {
    return Loader(file, target).run(loaded);
}

}  // namespace asterias::app::follow
