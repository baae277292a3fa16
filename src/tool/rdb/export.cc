// asterias export: lists the names of all keys, appends their values to FILE.partial in the order
// of the names, and renames that file when it is complete.
#include "tool/rdb/export.h"

#include <filesystem>

#include "client/console/json_output.h"
#include "client/console/text.h"
#include "client/console/version.h"
#include "tool/rdb/transfer_fetch.h"
#include "tool/transfer/transfer_report.h"
#include "wire/errors/kinds.h"
#include "wire/rdb/output.h"

namespace asterias::app {
namespace {

using rdb::Encoding;

constexpr size_t kKeysAtOnce = 1000, kNameBytesAtOnce = 1024 * 1024;
constexpr uint64_t kBytesBetweenCheckpoints = 1024 * 1024;
constexpr int kAttemptsForAKey = 3;

Encoding encoding_for_deadlines(std::string_view option) {
    if (option == "drop") return Encoding::Hash;
    return option == "valkey" ? Encoding::HashDeadlinesValkey : Encoding::HashDeadlines;
}

const char* readers_of(uint16_t version) {
    if (version == rdb::kRedis5) return "Redis from 5.0 on and Valkey can load it.";
    if (version == rdb::kRedis7)
        return "It has streams or functions, so Redis from 7.0 on and Valkey can load it.";
    if (version == rdb::kValkey9) return "Valkey from 9.0 on can load it.";
    return "Fields of hashes have deadlines, so Redis can load it from 7.4 on. For other servers, "
           "see --field-deadlines.";
}

class Export {
public:
    Export(const TransferOptions& options, Link& link, TransferFile& file, Ledger& ledger)
        : options_(options),
          link_(link),
          file_(file),
          ledger_(ledger),
          with_deadlines_(encoding_for_deadlines(options.field_deadlines)) {}

    Result<> begin(const Caller& caller);
    Result<> run();
    Summary summary() const;

private:
    Result<uint64_t> list(SortedNames& names);
    Result<> write_keys(uint64_t database, const std::vector<std::string>& keys);
    Result<> write_dumped(const std::string& key, const Fetched& found);
    Result<> write_large(const KeyName& name, const Fetched& found, int attempt);
    Result<FetchConsistency> write_parts(const std::string& key, const Fetched& found,
                                         Encoding encoding);
    Result<uint64_t> extend_checksum(uint64_t from, uint64_t crc);
    Result<> write_libraries();
    Result<> checkpoint();
    Result<> finish();

    const TransferOptions& options_;
    Link& link_;
    TransferFile& file_;
    Ledger& ledger_;
    const Encoding with_deadlines_;
    // A checkpoint stores the following members.
    uint64_t safe_bytes_ = 0, safe_crc_ = 0, keys_ = 0;
    uint16_t version_ = rdb::kRedis5;
    std::optional<KeyName> last_;
};

Result<> Export::begin(const Caller& caller) {
    if (TRY(sees_keys_of_applications(link_)))
        caller.tell(
            "the keys of applications are left out. To export those of one application, give "
            "its name with --user");
    auto state = TRY(ledger_.begin(options_.resume));
    if (state) {
        safe_bytes_ = state->varint();
        safe_crc_ = state->u64();
        keys_ = state->varint();
        version_ = state->u16();
        last_ = KeyName{state->varint(), state->bytes().str()};
    }
    TRY(file_.truncate(safe_bytes_));
    // The header has version 0 until the end, so that no program accepts the incomplete file.
    wire::Writer header;
    rdb::write_header(state ? header : file_.tail(), 0);
    if (!state) return {};
    TRY(file_.overwrite(0, header.view()));
    if (TRY(extend_checksum(0, 0)) != safe_crc_)
        return fail(
            Errc::InvalidArgument,
            options_.file +
                ".partial was changed or deleted. Leave out --resume to start from the beginning");
    caller.tell("continuing after " + keys_text(keys_));
    return {};
}

// Returns the checksum of the whole file, given the checksum `crc` of its first `from` bytes.
Result<uint64_t> Export::extend_checksum(uint64_t from, uint64_t crc) {
    const auto source = file_.source(from, file_.size());
    for (;;) {
        const std::string_view piece = TRY(source());
        if (piece.empty()) return crc;
        crc = rdb::crc64(piece, crc);
    }
}

Result<> Export::checkpoint() {
    TRY(file_.sync());
    safe_crc_ = TRY(extend_checksum(safe_bytes_, safe_crc_));
    safe_bytes_ = file_.size();
    wire::Writer state;
    state.varint(safe_bytes_).u64(safe_crc_).varint(keys_).u16(version_);
    return ledger_.checkpoint(state.varint(last_->database).bytes(last_->key));
}

// Adds the names that are still to be exported, and returns their number.
Result<uint64_t> Export::list(SortedNames& names) {
    TRY(check_all_databases_served(link_));
    Progress progress("listing", 0);
    uint64_t count = 0;
    for (uint64_t database = last_ ? last_->database : 0; database < link_.cluster().databases;
         ++database) {
        link_.select(database);
        const uint64_t before = count;
        for (std::string cursor = "0";;) {
            const auto page = TRY(link_.ask({"SCAN", cursor, "COUNT", "5000"}));
            if (errors::is(page, errors::LostCursor)) {
                cursor.assign(1, '0');
                count = before;
                continue;
            }
            if (page.items.size() != 2) return refusal(page);
            for (const auto& key : page.items[1].items) {
                KeyName name{database, key.text.str()};
                if (last_ && name <= *last_) continue;
                TRY(names.add(std::move(name)));
                ++count;
            }
            progress.show(0, count);
            cursor = page.items[0].text.str();
            if (cursor == "0") break;
        }
    }
    return count;
}

Result<> Export::run() {
    SortedNames names(TRY(TransferFile::temporary(options_.file)));
    const uint64_t listed = TRY(list(names));
    Progress progress("exporting", keys_ + listed);
    auto next = TRY(names.next());
    while (next) {
        progress.show(keys_, keys_);
        const uint64_t database = next->database;
        std::vector<std::string> keys;
        for (size_t bytes = 0; next && next->database == database && keys.size() < kKeysAtOnce &&
                               bytes < kNameBytesAtOnce;) {
            bytes += keys.emplace_back(std::move(next->key)).size();
            next = TRY(names.next());
        }
        TRY(write_keys(database, keys));
    }
    return finish();
}

Result<> Export::write_keys(uint64_t database, const std::vector<std::string>& keys) {
    if (!last_ || last_->database != database) rdb::write_database(file_.tail(), database);
    link_.select(database);
    return fetch_keys(link_, keys, [&](size_t i, const Fetched& found) -> Result<> {
        last_ = {database, keys[i]};
        TRY(found.dump ? write_dumped(keys[i], found) : write_large(*last_, found, 1));
        return file_.size() - safe_bytes_ < kBytesBetweenCheckpoints ? file_.spill() : checkpoint();
    });
}

Result<> Export::write_dumped(const std::string& key, const Fetched& found) {
    const rdb::Dump& dump = *found.dump;
    const Encoding encoding =
        dump.encoding == Encoding::HashDeadlines ? with_deadlines_ : dump.encoding;
    version_ = std::max(version_, rdb::version_for(encoding));
    ++keys_;
    rdb::write_key(file_.tail(), key, encoding, found.deadline_ms);
    if (encoding == dump.encoding) {
        file_.tail().raw(dump.value);
        return {};
    }
    wire::Writer fields;
    uint64_t count = 0;
    TRY(dump.read(SIZE_MAX, [&](const rdb::Element& field) {
        rdb::write_element(fields, encoding, field);
        ++count;
        return true;
    }));
    rdb::write_head(file_.tail(), encoding, count, rdb::Width::Least);
    file_.tail().raw(fields.view());
    return {};
}

// A scan returns every member that stays in the collection, despite concurrent changes. A list is
// read by index, and indexes shift, so a list that changed is read again.
Result<> Export::write_large(const KeyName& name, const Fetched& found, int attempt) {
    const uint64_t begin = file_.size();
    const FetchConsistency parts =
        TRY(write_parts(name.key, found, rdb::plain_encoding(found.type)));
    const bool good = parts == FetchConsistency::OfOneMoment ||
                      (parts == FetchConsistency::Changing && found.type != rdb::Type::List);
    if (good || attempt == kAttemptsForAKey) {
        keys_ += file_.size() > begin;
        if (good) return {};
        return ledger_.add(
            {name.database, name.key,
             "it changed while it was read in parts, so elements may be missing or repeated"});
    }
    TRY(file_.truncate(begin));
    return fetch_keys(link_, {&name.key, 1}, [&](size_t, const Fetched& now) {
        return now.dump ? write_dumped(name.key, now) : write_large(name, now, attempt + 1);
    });
}

Result<FetchConsistency> Export::write_parts(const std::string& key, const Fetched& found,
                                             Encoding encoding) {
    const uint64_t begin = file_.size();
    rdb::write_key(file_.tail(), key, encoding, found.deadline_ms);
    const uint64_t head_at = file_.size();
    rdb::write_head(file_.tail(), encoding, 0, rdb::Width::Fixed);
    uint64_t count = 0;
    bool needs_deadlines = false;
    std::optional<rdb::StreamWriter> stream;
    if (found.type == rdb::Type::Stream) stream.emplace();
    Result<> written;
    const FetchConsistency parts =
        TRY(fetch_in_parts(link_, key, found.type, [&](const rdb::Element& element) {
            needs_deadlines = element.deadline_ms && encoding != with_deadlines_;
            stream ? stream->add(file_.tail(), element)
                   : rdb::write_element(file_.tail(), encoding, element);
            ++count;
            written = file_.spill();
            return written && !needs_deadlines;
        }));
    TRY(written);
    if (count == 0 || needs_deadlines) {
        TRY(file_.truncate(begin));
        return needs_deadlines ? write_parts(key, found, with_deadlines_) : parts;
    }
    wire::Writer head;
    if (stream) stream->finish(file_.tail());
    rdb::write_head(head, encoding, stream ? stream->nodes() : count, rdb::Width::Fixed);
    TRY(file_.overwrite(head_at, head.view()));
    version_ = std::max(version_, rdb::version_for(encoding));
    return parts;
}

// An earlier version does not support FUNCTION, and refuses the command.
Result<> Export::write_libraries() {
    const auto stored = TRY(link_.ask({"FUNCTION", "LIST", "WITHCODE"}));
    // An application has one database, and no functions.
    if (errors::is(stored, errors::NoPerm) && link_.cluster().databases == 1) return {};
    if (stored.is_error() && !errors::is(stored, errors::NotSupported, errors::NotFinalized))
        return refusal(stored);
    for (const resp::Value& library : stored.items) {
        version_ = std::max(version_, rdb::kRedis7);
        file_.tail().u8(std::to_underlying(rdb::Opcode::Functions));
        rdb::write_string(file_.tail(), library.items.back().text.view());
    }
    return {};
}

Result<> Export::finish() {
    TRY(write_libraries());
    file_.tail().u8(std::to_underlying(rdb::Opcode::End));
    wire::Writer header;
    rdb::write_header(header, version_);
    TRY(file_.overwrite(0, header.view()));
    file_.tail().u64(TRY(extend_checksum(0, 0)));
    return file_.rename(options_.file);
}

Summary Export::summary() const {
    const std::string bytes = std::to_string(file_.size());
    return {.sentence = "Exported " + keys_text(keys_) + " to " + shown(options_.file) + " (" +
                        bytes + " bytes). " + readers_of(version_),
            .fields = bytes_field("file", options_.file)
                          .add("exported", keys_)
                          .add("bytes", file_.size())
                          .add("rdb_version", version_)};
}

Result<> check_target(const TransferOptions& options) {
    std::error_code ignored;  // opening the file reports any error
    const auto status = std::filesystem::symlink_status(options.file, ignored);
    if (!std::filesystem::exists(status)) return {};
    if (!std::filesystem::is_regular_file(status))
        return fail(Errc::InvalidArgument,
                    options.file + " is not a regular file; name a new file, such as backup.rdb");
    if (options.replace) return {};
    return fail(Errc::InvalidArgument,
                options.file + " exists. Name another file, or add --replace");
}

Result<int> export_to_file(const TransferOptions& options, const Caller& caller) {
    TRY(check_target(options));
    auto link = TRY_OR_EXIT(Link::open(options, caller));
    auto file = TRY(TransferFile::to_write(options.file + ".partial"));
    auto state = TRY(TransferFile::to_write(options.file + ".export-state"));
    Ledger ledger(std::move(state), link.cluster().id + " " + options.field_deadlines);
    Export job(options, link, file, ledger);
    TRY(job.begin(caller));
    if (auto done = job.run(); !done) return resumable(done.error());
    ledger.remove();
    TRY(print_result(caller, ledger, job.summary()));
    return ledger.problems() ? kCheckFailed : kDone;
}

}  // namespace

Result<> SortedNames::add(KeyName name) {
    if (starts_.empty() || name <= last_added_) starts_.push_back(file_.size());
    rdb::write_length(file_.tail(), name.database);
    rdb::write_string(file_.tail(), name.key);
    last_added_ = std::move(name);
    return file_.spill();
}

// Reads up to the first name that is not the head of another run.
Result<> SortedNames::advance(rdb::Input& run) {
    while (!run.at_end()) {
        KeyName name{run.length(), {}};
        if (run.string(name.key) && heads_.emplace(std::move(name), &run).second) break;
    }
    return run.status();
}

Result<std::optional<KeyName>> SortedNames::next() {
    for (uint64_t end = file_.size(); !starts_.empty(); starts_.pop_back()) {
        TRY(file_.flush());
        TRY(advance(runs_.emplace_back(file_.source(starts_.back(), end))));
        end = starts_.back();
    }
    if (heads_.empty()) return std::nullopt;
    auto first = heads_.extract(heads_.begin());
    TRY(advance(*first.mapped()));
    return std::move(first.key());
}

int run_export(const TransferOptions& options) {
    const Caller caller{"export", "--node", options.json};
    const auto code = export_to_file(options, caller);
    return code ? *code : print_error(caller, code.error());
}

}  // namespace asterias::app
