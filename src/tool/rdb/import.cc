// asterias import: reads the file once to check it, and again to write its keys.
//
// An existing key is compared with the key in the file, and is reported only if they differ. So a
// write whose reply was lost can be sent again, and so can the whole file. A key that an earlier
// import has written is only compared, because a client may have deleted it since.
#include "tool/rdb/import.h"

#include <bit>
#include <charconv>
#include <filesystem>

#include "client/console/json_output.h"
#include "client/console/text.h"
#include "client/console/version.h"
#include "client/endpoints.h"
#include "core/store/slot.h"
#include "facet/hash/hash.h"
#include "facet/json/limits.def"
#include "facet/stream/stream.h"
#include "tool/rdb/limits.def"
#include "tool/rdb/transfer_fetch.h"
#include "tool/transfer/import_memory.h"
#include "tool/transfer/transfer_report.h"
#include "wire/errors/kinds.h"

namespace asterias::app {
namespace {

using rdb::Type;

constexpr size_t kImportKeysAtOnce = 2000, kBytesAtOnce = 1024 * 1024, kElementsAtOnce = 10'000;
constexpr uint64_t kSampledKeys = 100;
constexpr const char* kNotForRing =
    "its keyspace has the mode ap, into which only strings can be imported, and only with "
    "--replace";
constexpr const char* kMissingSinceImport =
    "a client may have deleted the key since an earlier import; --replace writes it";

bool ignore(const rdb::Element&) { return true; }

// A hash of a value that does not depend on the order of its fields or members.
class Digest {
public:
    Digest(Type type, int64_t deadline_ms) : type_(type), deadline_ms_(deadline_ms) {}
    void add(const rdb::Element& element) {
        const std::hash<std::string_view> hash;
        // A stream's timestamps are left out, because a large stream is read back with idle times.
        const rdb::StreamPart& stream = element.stream;
        const uint64_t parts[] = {hash(element.name),
                                  hash(element.value),
                                  std::bit_cast<uint64_t>(element.score + 0.0),  // turns -0 into 0
                                  static_cast<uint64_t>(element.deadline_ms),
                                  type_ == Type::List ? count_ : 0,
                                  std::to_underlying(stream.kind),
                                  stream.id.ms,
                                  stream.id.sequence,
                                  stream.max_deleted.ms,
                                  stream.max_deleted.sequence,
                                  stream.count};
        sum_ += hash({reinterpret_cast<const char*>(parts), sizeof parts});
        ++count_;
    }
    uint64_t count() const { return count_; }
    bool operator==(const Digest&) const = default;

private:
    Type type_;
    int64_t deadline_ms_;
    uint64_t count_ = 0, sum_ = 0;
};

struct Counts {
    uint64_t read = 0;  // all keys read from the file, imported or not
    uint64_t imported = 0, equal = 0, expired = 0;
};

// The names of the keys, by database.
struct Names {
    std::map<uint64_t, NameSample> of_source, in_cluster;
    std::map<uint64_t, ImportMemory> earlier;
    std::optional<ImportedNames> libraries;

    bool were_written(const rdb::Key& key) const {
        const auto memory = earlier.find(key.database);
        return memory != earlier.end() &&
               memory->second.may_have_written(key.name, key.deadline_ms != 0);
    }
};

// One pass over the file. A Trial writes nothing, and finds the same problems.
class Import {
public:
    enum class Mode : bool { Trial, Write };
    struct Plan {
        Mode mode;
        bool replace;
        uint64_t checksum;       // the file's checksum
        bool is_base;            // the file is the base of an append-only directory
        Names* names = nullptr;  // null if this import is not remembered
    };

    Import(const TransferFile& file, Link& link, Ledger& ledger, Plan plan)
        : reader_(reader_of(file)),
          link_(link),
          ledger_(ledger),
          plan_(plan),
          progress_(plan.mode == Mode::Write ? "importing" : "comparing", file.size()) {}

    Result<Counts> run(const Counts& earlier);

private:
    struct Queued {
        std::string key;
        Digest digest;
        bool expires = false;
        bool was_written = false;  // by an earlier import
    };

    bool is_past(int64_t deadline_ms) const {
        return deadline_ms != 0 && deadline_ms <= link_.now_ms();
    }
    bool is_final() const { return plan_.names && plan_.mode == Mode::Write; }
    void note(uint64_t database, const std::string& key, bool expires) const {
        if (is_final()) plan_.names->in_cluster[database].add(key, expires);
    }
    Result<> skip(uint64_t keys);
    Result<> take(const rdb::Key& key);
    Result<> take_value(const rdb::Key& key);
    Result<> take_library(const std::string& code);
    Result<> write(ImportedValue& value, Queued queued);
    Result<> flush();
    Result<> compare();
    Result<std::string> evictions_in(uint64_t database);

    rdb::FileReader reader_;
    Link& link_;
    Ledger& ledger_;
    const Plan plan_;
    Progress progress_;
    Counts counts_;
    // The work queued since the last checkpoint, which is all for one database.
    uint64_t database_ = 0;
    size_t bytes_ = 0, elements_ = 0;
    std::vector<Link::Command> commands_;
    std::vector<Queued> to_write_, to_compare_;
    std::map<uint64_t, std::string> evictions_before_;  // by database
};

// Skips the keys that an earlier run imported, and checks that a sample of them still exists.
Result<> Import::skip(uint64_t keys) {
    uint64_t asked = 0, missing = 0;
    for (uint64_t index = 0; index < keys; ++index) {
        const auto key = TRY(reader_.next());
        if (!key) break;
        progress_.show(reader_.offset(), index);
        TRY(reader_.value(ignore));
        if (is_past(key->deadline_ms) || obstacle(*key, link_.cluster())) continue;
        note(key->database, key->name, key->deadline_ms != 0);
        if (index % (keys / kSampledKeys + 1)) continue;
        link_.select(key->database);
        const auto replies = TRY(link_.ask_all({Link::Command{"EXISTS", key->name}}));
        ++asked;
        missing += !replies[0].is_error() && replies[0].integer == 0;
    }
    if (missing <= asked / 2) return {};
    return fail(Errc::InvalidArgument,
                "most keys of the interrupted import are no longer in the cluster. Run the "
                "command without --resume");
}

Result<Counts> Import::run(const Counts& earlier) {
    counts_ = earlier;
    TRY(skip(earlier.read));
    while (true) {
        auto key = TRY(reader_.next());
        if (!key) break;
        if (!plan_.names) key->memo = 0;  // a restore sends it apart, which 0.5.0 understands
        progress_.show(reader_.offset(), counts_.read);
        TRY(take(*key));
        if (++counts_.read % kImportKeysAtOnce == 0 || bytes_ >= kBytesAtOnce ||
            elements_ >= kElementsAtOnce)
            TRY(flush());
    }
    TRY(flush());
    for (const auto& [database, before] : evictions_before_)
        if (TRY(evictions_in(database)) != before) {
            plan_.names->in_cluster.erase(database);
            TRY(ledger_.add(
                {{},
                 {},
                 "the cluster has evicted keys meanwhile, so database " + std::to_string(database) +
                     " may be incomplete. Raise its size limit, and repeat the import"}));
        }
    link_.select(0);
    for (const auto& library : reader_.rest().libraries)
        TRY(take_library(library));
    if (const uint64_t announced = reader_.rest().announced_keys; counts_.read < announced)
        TRY(ledger_.add({{},
                         {},
                         "the source counts " + keys_text(announced) + ", but has delivered only " +
                             std::to_string(counts_.read)}));
    if (reader_.rest().has_tail)
        TRY(ledger_.add({{},
                         {},
                         "the file continues after its RDB data, as an append-only file does; "
                         "that part is not read"}));
    if (plan_.is_base)
        TRY(ledger_.add({{},
                         {},
                         "the file is only the base of an append-only directory; later writes are "
                         "in its *.incr.aof files, which are not read. Start a server on that "
                         "directory, run SAVE, and import its dump.rdb"}));
    return counts_;
}

// The text is empty if the database does not evict.
Result<std::string> Import::evictions_in(uint64_t database) {
    link_.select(database);
    const resp::Value info = TRY(link_.ask({"INFO", "memory", "stats"}));
    if (info_field(info.text.view(), "maxmemory_policy") == "noeviction") return std::string();
    return std::string(info_field(info.text.view(), "evicted_keys"));
}

Result<> Import::take(const rdb::Key& key) {
    const char* reason = obstacle(key, link_.cluster());
    if (is_past(key.deadline_ms) || reason) {
        TRY(reader_.value(ignore));
        if (!is_past(key.deadline_ms)) return ledger_.add({key.database, key.name, reason});
        ++counts_.expired;
        return {};
    }
    if (key.database != database_) TRY(flush());
    database_ = key.database;
    if (is_final() && !evictions_before_.contains(database_))
        evictions_before_[database_] = TRY(evictions_in(database_));
    link_.select(database_);
    return take_value(key);
}

Result<> Import::take_value(const rdb::Key& key) {
    ImportedValue value(link_, key, plan_.checksum + counts_.read);
    Digest digest(key.type, key.deadline_ms);
    const char* reason = nullptr;
    const bool was_written = plan_.names && plan_.names->were_written(key);
    Result<> sent;
    auto whole = reader_.value([&](rdb::Element element) {
        if (reason || is_past(element.deadline_ms)) return true;
        element.deadline_ms = std::min(element.deadline_ms, kv::kFieldDeadlineMax);
        reason = obstacle(key.type, element, link_.cluster());
        digest.add(element);
        bytes_ += element.name.size() + element.value.size();
        if (!reason && !was_written && plan_.mode == Mode::Write) sent = value.add(element);
        if (!sent && errors::is(sent.error().context, errors::QuotedCoordination)) {
            reason = kNotForRing;
            sent = {};
        }
        if (!value.is_small()) progress_.show(reader_.offset(), counts_.read);
        return sent.has_value();
    });
    TRY(sent);
    if (!TRY(whole) || reason) {
        TRY(value.abandon());
        return ledger_.add({key.database, key.name, reason ? reason : kValueTooLong});
    }
    bytes_ += key.name.size();
    elements_ += digest.count();
    if (digest.count() == 0) {
        ++counts_.expired;
        return {};
    }
    return write(value, {key.name, digest, key.deadline_ms != 0, was_written});
}

// An existing library, like an existing key, is reported only if it differs.
Result<> Import::take_library(const std::string& code) {
    const std::string head = code.substr(0, code.find('\n'));  // #!lua name=NAME
    const auto problem = [&](const std::string& reason) {
        return ledger_.add({{}, {}, "the library " + cut(head, 200) + " " + reason});
    };
    const size_t from = std::min(head.find("name="), head.size());
    const std::string named = head.substr(from, head.find_first_of(" \t\r", from) - from);
    const auto remember = [&]() -> Result<> {
        if (!is_final()) return {};
        plan_.names->libraries->add(named);
        return plan_.names->libraries->store();
    };
    const auto stored = TRY(link_.ask({"FUNCTION", "LIST", "WITHCODE"}));
    for (const resp::Value& library : stored.items) {
        if (library.items.size() < 2) return refusal(stored);
        if (library.items.back().text.view() == code) return remember();
        if (!plan_.replace && named == "name=" + library.items[1].text.str())
            return problem("exists with other code; --replace overwrites it");
    }
    if (plan_.names && !plan_.replace && plan_.names->libraries->may_have(named))
        return problem("may have been deleted since an earlier import; --replace loads it");
    if (code.empty()) return problem("is longer than import-string-bytes-max");
    if (code.size() > link_.cluster().value_bytes_max)
        return problem("is longer than value-bytes-max");
    if (plan_.mode == Mode::Trial) return {};
    const auto reply = TRY(link_.ask({"FUNCTION", "LOAD", "REPLACE", code}));
    return reply.is_error() ? problem("is refused: " + reply.text.str()) : remember();
}

Result<> Import::write(ImportedValue& value, Queued queued) {
    const bool is_due = plan_.mode != Mode::Trial && !queued.was_written;
    if (is_due && value.is_small()) {
        commands_.push_back(value.command(plan_.replace));
        to_write_.push_back(std::move(queued));
        return {};
    }
    note(database_, queued.key, queued.expires);
    if (!is_due) {
        if (!plan_.replace) to_compare_.push_back(std::move(queued));
    } else if (TRY(value.publish(plan_.replace))) {
        ++counts_.imported;
    } else {
        to_compare_.push_back(std::move(queued));
    }
    return {};
}

// The error names its cause only for a JSON document, which may be valid but beyond a limit.
std::string why_not_restored(const resp::Value& error) {
    const size_t cause = error.text.view().find(": ");
    if (cause == std::string_view::npos) return "its value in the file is invalid";
    return "its document is refused" + error.text.str().substr(cause);
}

Result<> Import::flush() {
    const auto replies = TRY(link_.store_all(std::exchange(commands_, {})));
    for (size_t i = 0; i < replies.size(); ++i) {
        const bool exists = replies[i].is_null() || errors::is(replies[i], errors::BusyKey);
        if (exists || !replies[i].is_error())
            note(database_, to_write_[i].key, to_write_[i].expires);
        if (exists)
            to_compare_.push_back(std::move(to_write_[i]));
        else if (errors::is(replies[i], errors::BadDump))
            TRY(ledger_.add({database_, to_write_[i].key, why_not_restored(replies[i])}));
        else if (errors::is(replies[i], errors::Coordination))
            TRY(ledger_.add({database_, to_write_[i].key, kNotForRing}));
        else if (replies[i].is_error())
            return refusal(replies[i]);
        else
            ++counts_.imported;
    }
    TRY(compare());
    to_write_.clear();
    to_compare_.clear();
    bytes_ = elements_ = 0;
    wire::Writer state;
    state.varint(counts_.read)
        .varint(counts_.imported)
        .varint(counts_.equal)
        .varint(counts_.expired);
    return ledger_.checkpoint(state);
}

Result<> Import::compare() {
    std::vector<std::string> keys;
    keys.reserve(to_compare_.size());
    for (const auto& queued : to_compare_)
        keys.push_back(queued.key);
    std::vector<bool> exists(keys.size());
    const auto compare_one = [&](size_t i, const Fetched& found) -> Result<> {
        exists[i] = true;
        Digest digest(found.type, found.deadline_ms);
        const auto add = [&digest](const rdb::Element& element) {
            digest.add(element);
            return true;
        };
        if (found.dump) {
            TRY(found.dump->read(SIZE_MAX, add));
        } else {
            TRY(fetch_in_parts(link_, keys[i], found.type, add));
        }
        if (digest != to_compare_[i].digest)
            return ledger_.add(
                {database_, keys[i],
                 "the key exists with another value or deadline; --replace overwrites it"});
        ++counts_.equal;
        return {};
    };
    TRY(fetch_keys(link_, keys, compare_one));
    for (size_t i = 0; i < keys.size(); ++i)
        if (!exists[i] && (to_compare_[i].was_written || plan_.mode == Mode::Write))
            TRY(ledger_.add({database_, keys[i],
                             to_compare_[i].was_written
                                 ? kMissingSinceImport
                                 : "the key existed, and was deleted or has expired since"}));
    return {};
}

// Reads the whole file, so that a damaged one is refused before anything is written.
Result<rdb::FileReader::Rest> check(const TransferFile& file, const std::string& path,
                                    Names& names) {
    Progress progress("checking", file.size());
    rdb::FileReader reader = reader_of(file);
    const auto refuse = [&path](const Error& error, const std::string& where) {
        if (error.code == Errc::Io) return std::unexpected(error);
        return fail(Errc::InvalidArgument,
                    path + " is " + error.context + where + ". Nothing was imported" +
                        (error.code == Errc::Corrupt ? "; copy or save the file again" : ""));
    };
    for (uint64_t keys = 0;; ++keys) {
        const auto key = reader.next();
        if (!key) return refuse(key.error(), "");
        if (!*key) return reader.rest();
        if (const auto value = reader.value(ignore); !value)
            return refuse(value.error(), ", in the key " + cut(shown((*key)->name), 200));
        names.of_source[(*key)->database].add((*key)->name, (*key)->deadline_ms != 0);
        progress.show(reader.offset(), keys);
    }
}

// An empty database begins anew, so that a rehearsal can end with FLUSHALL.
Result<> recall(Link& link, Names& names) {
    for (const auto& [database, sample] : names.of_source) {
        if (database >= link.cluster().databases) continue;
        link.select(database);
        const resp::Value size = TRY(link.ask({"DBSIZE"}));
        if (!size.is_error() && size.integer == 0)
            TRY(forget_imports(link, kImportedKeys));
        else
            names.earlier[database] = TRY(recall_imports(link, kImportedKeys, sample));
    }
    return {};
}

// Lists the keys that an earlier import has left in the cluster, and that the files lack.
Result<> list_stale_keys(std::span<const NamedFile> files, Link& link, const Names& names,
                         Ledger& ledger) {
    std::map<uint64_t, ImportMemory> lost;
    for (const auto& [database, sample] : names.of_source) {
        if (database >= link.cluster().databases) continue;
        link.select(database);
        const auto earlier = recall_imports(link, kImportedKeys, sample);
        if (!earlier && earlier.error().code == Errc::Conflict) continue;  // only with --replace
        if (ImportMemory rest = TRY(earlier).without(sample); !rest.is_empty())
            lost[database] = std::move(rest);
    }
    for (size_t i = 0; i < files.size() && !lost.empty(); ++i)
        for (rdb::FileReader reader = reader_of(files[i].file);
             const auto key = TRY(reader.next());) {
            if (const auto rest = lost.find(key->database); rest != lost.end())
                for (const bool expires : {false, true})
                    rest->second.remove(key->name, expires);
            TRY(reader.value(ignore));
        }
    for (const auto& [database, rest] : lost) {
        link.select(database);
        std::set<std::string> listed;
        for (std::string cursor = "0"; !rest.is_empty();) {
            const resp::Value page = TRY(link.demand({"SCAN", cursor, "COUNT", "1000"}));
            for (const resp::Value& key : page.items.at(1).items)
                if (rest.has_written(key.text.view(), false) &&
                    listed.insert(key.text.str()).second)
                    TRY(ledger.add({database, key.text.str(), kLostBySource}));
            if ((cursor = page.items[0].text.str()) == "0") break;
        }
    }
    return {};
}

Summary summary_of(const Counts& counts, uint64_t problems) {
    std::string sentence = "Imported " + keys_text(counts.imported) + ".";
    if (counts.equal) sentence += " Already there: " + keys_text(counts.equal) + ".";
    if (counts.expired) sentence += " Expired: " + keys_text(counts.expired) + ".";
    if (problems) sentence += " Not imported: " + std::to_string(problems) + ", listed above.";
    return {sentence, json::Object()
                          .add("imported", counts.imported)
                          .add("already_there", counts.equal)
                          .add("expired", counts.expired)};
}

// Falls back to a temporary state file, because the directory of `path` may be read-only.
Result<TransferFile> state_file(const std::string& path, const Caller& caller) {
    auto file = TransferFile::to_write(path + ".import-state");
    if (file || file.error().code == Errc::Io) return file;
    caller.tell(file.error().context +
                ". If this import is interrupted, it starts from the beginning");
    return scratch_file();
}

Result<int> refuse_strictly(const Caller& caller, Ledger& found) {
    const std::string why =
        "Nothing was imported, because of --strict and the problems that are listed.";
    TRY(print_result(caller, found, {why, error_fields(why, kRefused)}));
    return kRefused;
}

// `open_state` opens the file that stores the checkpoints. Only a single file can be resumed.
Result<int> import_opened(std::span<const NamedFile> files, Link& link,
                          const TransferOptions& options, const Caller& caller,
                          const std::function<Result<TransferFile>()>& open_state,
                          const Verify& verify = nullptr) {
    rdb::FileReader::Rest rest;
    Names names;
    for (const auto& [file, name] : files) {
        rest = TRY(check(file, name, names));
        name_module_data(rest, caller);
        if (rest.is_of_shard && name == options.file)
            caller.tell(
                "the file has only one shard of a Redis Cluster. Import the file of each "
                "primary, or the running cluster with redis://HOST:PORT");
    }
    link.select(0);
    names.libraries.emplace(
        TRY(ImportedNames::recall(link, kImportedLibraries, caller, options.replace)));
    if (!options.replace) TRY(recall(link, names));
    auto state = TRY(open_state());
    Ledger ledger(std::move(state), link.cluster().id + " " + std::to_string(rest.checksum) +
                                        (options.replace ? " replace" : ""));
    Counts earlier;
    if (auto saved = TRY(ledger.begin(options.resume))) {
        earlier = {saved->varint(), saved->varint(), saved->varint(), saved->varint()};
        caller.tell("continuing after " + keys_text(earlier.read));
    }
    // A Redis replica may use its primary's file as its AOF base, and only the name shows that.
    const bool is_base = rest.is_base || options.file.ends_with(".base.rdb");
    const auto pass = [&](Import::Mode mode, Ledger& into) -> Result<Counts> {
        Counts counts = earlier;
        for (const NamedFile& one : files) {
            counts = TRY(Import(one.file, link, into,
                                {mode, options.replace, rest.checksum, is_base, &names})
                             .run(counts));
            counts.read = 0;
        }
        return counts;
    };
    if (options.strict) {
        auto scratch = TRY(scratch_file());
        Ledger found(std::move(scratch), "");
        TRY(pass(Import::Mode::Trial, found));
        if (found.problems() && earlier.read == 0) ledger.remove();
        if (found.problems()) return refuse_strictly(caller, found);
    }
    const auto counts = pass(Import::Mode::Write, ledger);
    if (!counts && counts.error().code == Errc::InvalidArgument)
        return std::unexpected(counts.error());
    if (!counts) return resumable(counts.error());
    if (verify) TRY(verify(ledger));
    TRY(list_stale_keys(files, link, names, ledger));
    TRY(remember_keys(link, names.in_cluster, caller));
    ledger.remove();
    TRY(print_result(caller, ledger, summary_of(*counts, ledger.problems())));
    return ledger.problems() ? kCheckFailed : kDone;
}

Result<int> import_file(const TransferOptions& options, const Caller& caller) {
    auto file = TRY(TransferFile::to_read(options.file));
    const NamedFile files[] = {{std::move(file), options.file}};
    auto link = TRY_OR_EXIT(Link::open(options, caller));
    return import_opened(files, link, options, caller,
                         [&] { return state_file(options.file, caller); });
}

// A part has at most about 1,000 elements, because other clients' commands wait behind it.
constexpr size_t kPartBytes = 256 * 1024, kElementBytes = 256;
constexpr const char* kTemporarySeconds = "86400";

std::string score_text(double score) {
    char text[32];
    return {text, std::to_chars(text, std::end(text), score).ptr};
}

const char* adding(Type type) {
    if (type == Type::List) return "RPUSH";
    if (type == Type::Hash) return "HSET";
    return type == Type::Set ? "SADD" : "ZADD";
}

std::unexpected<Error> disturbed(const rdb::Key& key) {
    return fail(Errc::Io, "the temporary key for " + shown(key.name) +
                              " was evicted, or changed by another client. If its keyspace has "
                              "a limit (--bytes-max), the value may be larger than that");
}

}  // namespace

rdb::FileReader reader_of(const TransferFile& file) {
    return rdb::FileReader(rdb::Input(file.source(0, file.size()), kImportStringBytesMax));
}

const char* obstacle(const rdb::Key& key, const Link::Cluster& cluster) {
    if (key.type == Type::Array) return "arrays are not supported";
    if (key.type == Type::Module)
        return "values of modules are not supported, except those of RedisJSON 2.0 or later";
    if (key.database >= cluster.databases) return "the cluster has fewer databases";
    return key.name.size() > cluster.key_bytes_max ? "the key is longer than key-bytes-max"
                                                   : nullptr;
}

const char* obstacle(Type type, const rdb::Element& element, const Link::Cluster& cluster) {
    // A stream entry or a document is sent inside a payload, which must fit into one argument.
    constexpr size_t kPayloadBytes = 256;
    if (type == Type::Stream && !element.value.empty()) {
        if (!kv::fits_an_entry(element.value))
            return "an entry is longer than stream-entry-bytes-max";
        if (element.value.size() + kPayloadBytes > cluster.value_bytes_max)
            return "an entry is longer than value-bytes-max";
    }
    if (type == Type::Json && element.value.size() > rejson::kDocumentBytesMax)
        return "the document is longer than document-bytes-max";
    if (type == Type::Json && element.value.size() + kPayloadBytes > cluster.value_bytes_max)
        return kValueTooLong;
    if (element.name.size() > kv::kKeyBytesMax)
        return "a field or member is longer than member-bytes-max";
    const size_t longest = std::max(element.name.size(), element.value.size());
    return longest > cluster.value_bytes_max ? kValueTooLong : nullptr;
}

Result<TransferFile> scratch_file() {
    std::error_code ignored;  // on an error, the working directory is used
    return TransferFile::temporary(std::filesystem::temp_directory_path(ignored) / "asterias");
}

void name_module_data(const rdb::FileReader::Rest& rest, const Caller& caller) {
    for (const auto& name : rest.modules)
        caller.tell("the module " + name + " has data that belongs to no key; it is left out");
    if (rest.has_key_metadata) caller.tell("a module has attached data to keys; it is left out");
}

Result<> remember_keys(Link& link, const std::map<uint64_t, NameSample>& by_database,
                       const Caller& caller) {
    for (const auto& [database, sample] : by_database) {
        link.select(database);
        TRY(remember_import(link, kImportedKeys, sample, caller));
    }
    return {};
}

Result<int> import_fetched(std::span<const NamedFile> files, Link& link,
                           const TransferOptions& options, const Caller& caller,
                           const Verify& verify) {
    return import_opened(files, link, options, caller, scratch_file, verify);
}

Result<std::vector<std::string>> import_quietly(const TransferFile& file, Link& link,
                                                bool is_trial) {
    auto scratch = TRY(scratch_file());
    Ledger ledger(std::move(scratch), "");
    const auto mode = is_trial ? Import::Mode::Trial : Import::Mode::Write;
    TRY(Import(file, link, ledger, {mode, true, file.size(), false}).run({}));
    std::vector<std::string> left_out;
    TRY(ledger.for_each([&left_out](const Problem& one) {
        left_out.push_back((one.database ? "the key " + shown(one.key) + ": " : "") + one.reason);
    }));
    return left_out;
}

int run_import(const TransferOptions& options) {
    const Caller caller{"import", "--node", options.json};
    const auto code = import_file(options, caller);
    return code ? *code : print_error(caller, code.error());
}

size_t ImportedValue::part_bytes_max() const {
    return std::min(kPartBytes, link_.cluster().value_bytes_max);
}

// Returns a name in the same keyspace and slot as the key, so that the final RENAME copies nothing.
std::string ImportedValue::temporary_name() const {
    constexpr size_t kKeyspaceNameMost = 64, kTriesMost = 1 << 20;
    const size_t colon = key_.name.find(':');
    const std::string stem = key_.name.substr(0, colon <= kKeyspaceNameMost ? colon + 1 : 0) +
                             "asterias-import-" + std::to_string(tag_) + "-";
    const uint32_t slot = kv::slot_of(key_.name);
    std::string name = stem;
    for (size_t i = 0; i < kTriesMost && kv::slot_of(name) != slot; ++i)
        name.replace(stem.size(), name.size(), std::to_string(i));
    return name;
}

Result<> ImportedValue::add(const rdb::Element& element) {
    if (key_.type == Type::String) {
        text_ = element.value;
        return {};
    }
    if (key_.type == Type::Json) {
        part_.add(element);
        return {};
    }
    const size_t bytes =
        element.name.size() + element.value.size() + consumer_.name.size() + kElementBytes;
    if (part_.count() > 0 && part_bytes_ + bytes > part_bytes_max()) TRY(send_part());
    if (key_.type == Type::Stream) follow_stream(element);
    part_.add(element);
    part_bytes_ += bytes;
    return {};
}

void ImportedValue::follow_stream(const rdb::Element& element) {
    using Kind = rdb::StreamPart::Kind;
    const Kind kind = element.stream.kind;
    if (part_.count() == 0 && kind >= Kind::Consumer) {
        part_.add({.name = group_.name, .stream = group_.part});
        if (kind == Kind::Pending) part_.add({.name = consumer_.name, .stream = consumer_.part});
    }
    entries_ += kind == Kind::Entry;
    if (kind == Kind::Group) group_ = {std::string(element.name), element.stream};
    if (kind == Kind::Consumer) consumer_ = {std::string(element.name), element.stream};
}

Link::Command ImportedValue::command(bool replace) {
    const std::string deadline = std::to_string(key_.deadline_ms);
    const bool is_item = key_.type == Type::String && key_.memo != 0;
    if (is_item) part_.add({.value = text_});
    if (key_.type != Type::String || is_item) {
        Link::Command restore = {"RESTORE", key_.name, deadline, part_.payload().str()};
        if (is_item) restore.insert(restore.end(), {"MEMO", std::to_string(key_.memo)});
        restore.emplace_back("ABSTTL");
        if (replace) restore.emplace_back("REPLACE");
        return restore;
    }
    // Use SET, because the RESTORE payload of the longest string would not fit in an argument.
    Link::Command set = {"SET", key_.name};
    set.push_back(std::move(text_));
    if (key_.deadline_ms) set.insert(set.end(), {"PXAT", deadline});
    if (!replace) set.emplace_back("NX");
    return set;
}

Result<Link::Command> ImportedValue::adding_part(const std::string& name,
                                                 std::vector<Link::Command>& deadlines) const {
    const Type type = key_.type;
    const Bytes payload = part_.payload();
    if (type == Type::Stream) return Link::Command{"ASTERIAS.XMERGE", name, payload.str()};
    Link::Command add = {adding(type), name};
    const auto dump = TRY(rdb::Dump::open(payload.view()));
    TRY(dump.read(SIZE_MAX, [&](const rdb::Element& element) {
        if (type == Type::SortedSet) add.push_back(score_text(element.score));
        if (type != Type::List) add.emplace_back(element.name);
        if (type == Type::List || type == Type::Hash) add.emplace_back(element.value);
        if (element.deadline_ms)
            deadlines.push_back({"HPEXPIREAT", name, std::to_string(element.deadline_ms), "FIELDS",
                                 "1", std::string(element.name)});
        return true;
    }));
    return add;
}

Result<> ImportedValue::send_part() {
    const std::string name = temporary_name();
    const Type type = key_.type;
    std::vector<Link::Command> deadlines;
    Link::Command add = TRY(adding_part(name, deadlines));
    if (sent_ == 0) TRY(link_.demand_once({"DEL", name}));
    const auto added = TRY(link_.demand_once(std::move(add)));
    if (sent_ == 0) TRY(link_.demand_once({"EXPIRE", name, kTemporarySeconds}));
    sent_ += part_.count();
    const auto length = static_cast<uint64_t>(added.integer);
    if ((type == Type::List && length != sent_) || (type == Type::Stream && length != entries_))
        return disturbed(key_);
    const auto replies = TRY(link_.ask_all(std::move(deadlines)));
    for (const auto& reply : replies)
        if (reply.is_error()) return refusal(reply);
    part_ = rdb::DumpBuilder(type);
    part_bytes_ = 0;
    return {};
}

Result<bool> ImportedValue::publish(bool replace) {
    TRY(send_part());
    const std::string name = temporary_name();
    // If the temporary key was deleted and a later part recreated it, the key has no deadline, and
    // either command returns 0.
    Link::Command deadline = {"PERSIST", name};
    if (key_.deadline_ms) deadline = {"PEXPIREAT", name, std::to_string(key_.deadline_ms), "XX"};
    if (TRY(link_.demand_once(std::move(deadline))).integer != 1) return disturbed(key_);
    const auto renamed = link_.demand_once({replace ? "RENAME" : "RENAMENX", name, key_.name});
    if (!renamed) {
        const bool expired = key_.deadline_ms && errors::is(renamed.error().context, errors::NoKey);
        return expired ? Result<bool>(true) : std::unexpected(renamed.error());
    }
    if (replace || renamed->integer == 1) return true;
    TRY(abandon());
    return false;
}

Result<> ImportedValue::abandon() {
    if (sent_ > 0) TRY(link_.demand_once({"DEL", temporary_name()}));
    return {};
}

}  // namespace asterias::app
