#include "tool/rabbitmq/import.h"

#include <algorithm>
#include <cstdio>
#include <filesystem>
#include <map>

#include "client/console/json_output.h"
#include "client/console/private_file.h"
#include "client/console/text.h"
#include "client/console/version.h"
#include "facet/definitions/definitions.h"
#include "tool/rabbitmq/limits.def"
#include "tool/transfer/transfer_link.h"
#include "tool/transfer/transfer_report.h"
#include "wire/errors/kinds.h"

namespace asterias::app {
namespace {

constexpr size_t kEntriesAtOnce = 500;
constexpr const char* kImportedKinds[] = {"vhost", "exchange", "queue", "binding"};

// Reads at least the first `bytes` of the file, if it is that long, and strips a byte order mark.
Result<std::string> beginning_of(const std::string& path, size_t bytes) {
    std::string text = TRY(read_input(path, bytes));
    if (text.starts_with("\xEF\xBB\xBF")) text.erase(0, 3);
    return text;
}

Result<std::vector<definitions::Entry>> entries_in(const std::string& path,
                                                   const std::string& vhost) {
    const std::string text = TRY(beginning_of(path, kDefinitionsBytesMax + 1));
    if (text.size() > kDefinitionsBytesMax)
        return fail(Errc::InvalidArgument,
                    "it has more than 256 MiB (import-definitions-bytes-max); export each vhost "
                    "by itself");
    return definitions::read(Bytes::copy(text), {.vhost = vhost});
}

struct Tally {
    std::map<std::string, uint64_t> created;  // by kind
    uint64_t existing = 0;
};

// An error about a single entry is stored as that entry's reason. Any other error ends the import.
Result<> send_batch(Link& link, const std::vector<definitions::Entry*>& batch, Tally& tally) {
    std::vector<Link::Command> commands;
    commands.reserve(batch.size());
    for (definitions::Entry* entry : batch)
        commands.push_back(std::move(entry->command));
    const auto replies = TRY(link.ask_all(std::move(commands)));
    for (size_t i = 0; i < batch.size(); ++i) {
        if (!replies[i].is_error())
            ++(replies[i].integer ? tally.created[batch[i]->kind] : tally.existing);
        else if (errors::is(replies[i], errors::Err, errors::NotFound, errors::Locked,
                            errors::NoPerm) &&
                 !errors::is(replies[i], errors::NotFinalized))
            batch[i]->reason = errors::sentence(replies[i].text.view());
        else
            return refusal(replies[i]);
    }
    return {};
}

// A link may retry a batch's commands in any order, so each batch has only one kind of entry.
Result<Tally> send_entries(Link& link, std::vector<definitions::Entry>& entries) {
    Tally tally;
    for (const char* kind : kImportedKinds) {
        std::vector<definitions::Entry*> batch;
        for (definitions::Entry& entry : entries) {
            if (entry.kind == kind && entry.reason.empty()) batch.push_back(&entry);
            if (batch.size() == kEntriesAtOnce)
                TRY(send_batch(link, std::exchange(batch, {}), tally));
        }
        if (!batch.empty()) TRY(send_batch(link, batch, tally));
    }
    return tally;
}

// `tally` is empty if --strict prevented all writes.
void print_import(const Caller& caller, const std::vector<definitions::Entry>& left_out,
                  std::optional<Tally> tally) {
    Tally counts = tally.value_or(Tally());
    json::Object result;
    json::Array problems;
    std::string sentence = "Created ";
    for (const std::string kind : kImportedKinds) {
        result.add(kind + "s", counts.created[kind]);
        sentence += count_text(counts.created[kind], kind) + (kind == "binding" ? "." : ", ");
    }
    if (counts.existing) sentence += " " + std::to_string(counts.existing) + " existed already.";
    if (!tally) sentence = "Nothing was written, because of --strict.";
    if (!left_out.empty()) sentence += " Left out: " + std::to_string(left_out.size()) + ".";
    for (const definitions::Entry& entry : left_out) {
        json::Object problem = json::Object().add("kind", entry.kind);
        if (!entry.vhost.empty()) problem.add("vhost", entry.vhost);
        problems.add(problem.add("name", entry.name).add("reason", entry.reason));
        const std::string where = entry.vhost.empty() ? "" : " in vhost '" + entry.vhost + "'";
        if (!caller.json)
            std::puts(
                shown(entry.kind + " '" + entry.name + "'" + where + ": " + entry.reason).c_str());
    }
    caller.json ? print_json(result.add("existing", counts.existing).add("problems", problems))
                : void(std::puts(sentence.c_str()));
}

}  // namespace

bool is_json_file(const std::string& path) {
    std::error_code error;
    if (!std::filesystem::is_regular_file(path, error)) return false;
    const std::string text = beginning_of(path, 1).value_or("");
    const size_t first = text.find_first_not_of(" \t\r\n");
    return first != std::string::npos && text[first] == '{';
}

int run_import_from_rabbitmq(const TransferOptions& options, const std::string& vhost) {
    const Caller caller{"import", "--node", options.json};
    if (options.resume || options.replace)
        return caller.fail(kUsage,
                           "--resume and --replace do not apply to definitions. To continue an "
                           "import, run it again");
    auto entries = entries_in(options.file, vhost);
    if (!entries)
        return caller.fail(kUsage, shown(options.file) + " cannot be imported as definitions of " +
                                       "RabbitMQ: " + entries.error().context);
    const auto is_taken = [](const definitions::Entry& entry) { return entry.reason.empty(); };
    std::optional<Tally> tally;
    if (!options.strict || std::ranges::all_of(*entries, is_taken)) {
        auto link = Link::open(options, caller);
        if (!link) return link.error();
        const auto sent = send_entries(*link, *entries);
        if (!sent)
            return print_error(
                caller,
                {sent.error().code, sent.error().context + ". To continue, run the import again"});
        tally = *sent;
    }
    std::erase_if(*entries, is_taken);
    print_import(caller, *entries, tally);
    return entries->empty() ? kDone : tally ? kCheckFailed : kRefused;
}

}  // namespace asterias::app
