#include "edge/webhdfs/handler.h"

#include <algorithm>

#include "edge/webhdfs/limits.def"
#include "edge/webhdfs/login.h"
#include "edge/webhdfs/transfer.h"
#include "wire/json/writer.h"

namespace asterias::edge_webhdfs {
namespace {

// Hadoop divides a file among its tasks by this size.
constexpr uint64_t kBlockBytes = uint64_t{128} << 20;

// A folder has no stored time. It shows the present, so that no cleaner takes it for abandoned.
json::Object json_of(const Visit& visit, const Status& status) {
    const int64_t modified =
        status.file ? status.file->modified_ms : visit.tree.files().shard().clock().wall().millis();
    return json::Object()
        .add("pathSuffix", status.suffix)
        .add("type", status.file ? "FILE" : "DIRECTORY")
        .add("length", status.file ? status.file->bytes : 0)
        .add("modificationTime", modified)
        .add("accessTime", modified)
        .add("blockSize", status.file ? kBlockBytes : 0)
        .add("replication", status.file ? 1 : 0)
        .add("owner", "asterias")
        .add("group", "asterias")
        .add("permission", status.file ? "666" : "777");
}

// The operations that answer with a boolean say `false` where HDFS does.
Answered<> respond_whether(const Visit& visit, const Answered<>& done) {
    constexpr HdfsError kQuiet[] = {HdfsError::NotFound, HdfsError::Exists, HdfsError::IntoItself};
    const bool is_false = !done && std::ranges::count(kQuiet, done.error().kind) > 0;
    if (!done && !is_false) return done;
    visit.respond(json::Object().add("boolean", !is_false).text());
    return {};
}

port::Task<Answered<>> get_status(const Visit& visit) {
    const Status status = CO_TRY(co_await visit.tree.status(visit.request.place));
    visit.respond(json::Object().add("FileStatus", json_of(visit, status)).text());
    co_return Answered<>();
}

json::Object statuses_in(const json::Array& all) {
    return json::Object().add("FileStatuses", json::Object().add("FileStatus", all));
}

port::Task<Answered<>> list_status(const Visit& visit) {
    const HdfsPath& place = visit.request.place;
    json::Array all;
    std::string after;
    size_t count = 0;
    for (Page page{.has_more = true}; page.has_more;) {
        page = CO_TRY(co_await visit.tree.list(place, after));
        if ((count += page.items.size()) > kListedFilesMax)
            co_return problem(HdfsError::Failed, place.shown() +
                                                     " has more than 200000 entries "
                                                     "(webhdfs-listed-max); use LISTSTATUS_BATCH");
        for (const Status& status : page.items)
            all.add(json_of(visit, status));
        if (page.has_more) after = page.items.back().suffix;
    }
    visit.respond(statuses_in(all).text());
    co_return Answered<>();
}

port::Task<Answered<>> list_batch(const Visit& visit) {
    const std::string after = visit.request.text("startafter");
    Page page = CO_TRY(co_await visit.tree.list(visit.request.place, after));
    // Hadoop's iterator fails on an empty batch, so one entry is left for the next batch.
    if (page.has_more && page.items.size() > 1) page.items.pop_back();
    json::Array some;
    for (const Status& status : page.items)
        some.add(json_of(visit, status));
    const auto listing = json::Object()
                             .add("partialListing", statuses_in(some))
                             .add("remainingEntries", page.has_more ? 1 : 0);
    visit.respond(json::Object().add("DirectoryListing", listing).text());
    co_return Answered<>();
}

port::Task<Answered<>> get_summary(const Visit& visit) {
    const Summary found = CO_TRY(co_await visit.tree.summarize(visit.request.place));
    const auto summary = json::Object()
                             .add("directoryCount", found.folders)
                             .add("fileCount", found.files)
                             .add("length", found.bytes)
                             .add("spaceConsumed", found.bytes)
                             .add("quota", -1)
                             .add("spaceQuota", -1);
    visit.respond(json::Object().add("ContentSummary", summary).text());
    co_return Answered<>();
}

// No node is nearer to a file than another one, so a file is one block without hosts.
port::Task<Answered<>> get_blocks(const Visit& visit) {
    const Status status = CO_TRY(co_await visit.tree.status(visit.request.place));
    if (!status.file)
        co_return problem(HdfsError::NotFound, visit.request.place.shown() + " is not a file");
    json::Object block;
    block.add("offset", 0).add("length", status.file->bytes).add("corrupt", false);
    for (const char* list : {"hosts", "names", "cachedHosts", "topologyPaths", "storageTypes"})
        block.add(list, json::Array());
    json::Array blocks;
    if (CO_TRY(visit.request.number("offset", 0)) < status.file->bytes) blocks.add(block);
    visit.respond(
        json::Object().add("BlockLocations", json::Object().add("BlockLocation", blocks)).text());
    co_return Answered<>();
}

// Hadoop's client reports the same for every file system whose capacity it does not know.
port::Task<Answered<>> get_capacity(const Visit& visit) {
    const auto status =
        json::Object().add("used", 0).add("remaining", INT64_MAX).add("capacity", INT64_MAX);
    visit.respond(json::Object().add("FsStatus", status).text());
    co_return Answered<>();
}

port::Task<Answered<>> get_home(const Visit& visit) {
    visit.respond(json::Object().add("Path", "/").text());
    co_return Answered<>();
}

port::Task<Answered<>> get_defaults(const Visit& visit) {
    const auto defaults = json::Object()
                              .add("blockSize", kBlockBytes)
                              .add("bytesPerChecksum", 512)
                              .add("writePacketSize", 65536)
                              .add("replication", 1)
                              .add("fileBufferSize", 65536)
                              .add("encryptDataTransfer", false)
                              .add("trashInterval", 0)
                              .add("checksumType", 2)
                              .add("keyProviderUri", "")
                              .add("defaultStoragePolicyId", 0);
    visit.respond(json::Object().add("FsServerDefaults", defaults).text());
    co_return Answered<>();
}

port::Task<Answered<>> make_folders(const Visit& visit) {
    CO_TRY(co_await visit.tree.make_folder(visit.request.place));
    co_return respond_whether(visit, {});
}

// The number of replicas is a hint, because the keyspace of the files decides it.
port::Task<Answered<>> set_replication(const Visit& visit) {
    const auto status = co_await visit.tree.status(visit.request.place);
    if (!status) co_return respond_whether(visit, std::unexpected(status.error()));
    visit.respond(json::Object().add("boolean", status->file.has_value()).text());
    co_return Answered<>();
}

port::Task<Answered<>> remove_path(const Visit& visit) {
    const bool is_recursive = CO_TRY(visit.request.flag("recursive"));
    const auto done = co_await visit.tree.remove(visit.request.place, is_recursive);
    co_return respond_whether(visit, done);
}

// With renameoptions, the target is exact and a failure is an error. Without them, an existing
// folder takes the source in.
port::Task<Answered<>> rename_path(const Visit& visit) {
    const HdfsPath& from = visit.request.place;
    if (visit.request.text("destination").empty())
        co_return problem(HdfsError::Invalid, "RENAME needs destination=/BUCKET/KEY");
    HdfsPath to = CO_TRY(HdfsPath::parse(visit.request.text("destination")));
    CO_TRY(co_await visit.tree.consult(to));
    const std::string options = http::lower(visit.request.text("renameoptions"));
    if (!options.empty()) {
        if (options != "none" && options != "overwrite")
            co_return problem(HdfsError::Unsupported, "renameoptions is NONE or OVERWRITE");
        CO_TRY(co_await visit.tree.rename(from, to, options == "overwrite"));
        visit.exchange.respond(200, {});
        co_return Answered<>();
    }
    const auto target = co_await visit.tree.status(to);
    if (!target && target.error().kind != HdfsError::NotFound)
        co_return std::unexpected(target.error());
    if (target && !target->file) to = to.child(from.last());
    const auto done = co_await visit.tree.rename(from, to, false);
    co_return respond_whether(visit, done);
}

struct Operation {
    std::string_view name, method;
    port::Task<Answered<>> (*run)(const Visit&);
};
constexpr Operation kOperations[] = {
    {"OPEN", "GET", open_file},
    {"CREATE", "PUT", create_file},
    {"MKDIRS", "PUT", make_folders},
    {"RENAME", "PUT", rename_path},
    {"DELETE", "DELETE", remove_path},
    {"LISTSTATUS", "GET", list_status},
    {"LISTSTATUS_BATCH", "GET", list_batch},
    {"GETCONTENTSUMMARY", "GET", get_summary},
    {"GETSTATUS", "GET", get_capacity},
    {"SETREPLICATION", "PUT", set_replication},
    {"GETFILESTATUS", "GET", get_status},
    {"GETFILELINKSTATUS", "GET", get_status},
    {"GETFILEBLOCKLOCATIONS", "GET", get_blocks},
    {"GETHOMEDIRECTORY", "GET", get_home},
    {"GETSERVERDEFAULTS", "GET", get_defaults},
};

Answered<const Operation*> operation_of(const Request& request, std::string_view method) {
    std::string names;
    for (const Operation& operation : kOperations) {
        const std::string name(operation.name);
        names += (names.empty() ? "" : ", ") + name;
        if (http::lower(name) != request.operation) continue;
        if (operation.method == method) return &operation;
        return problem(HdfsError::Invalid,
                       name + " needs the method " + std::string(operation.method));
    }
    return problem(HdfsError::Unsupported, "the operation " + request.text("op").substr(0, 64) +
                                               " is not supported; these are: " + names);
}

class WebHdfs final : public edge_web::Handler {
public:
    explicit WebHdfs(edge::Gateway& gateway) : gateway_(gateway), login_(gateway) {}

    port::Task<> serve(edge_web::Exchange& exchange) override {
        const auto done = co_await answer(exchange);
        if (!done) report(exchange, done.error().status(), done.error());
    }
    void refuse(edge_web::Exchange& exchange, int status, std::string_view why) override {
        const HdfsError kind = status == 403   ? HdfsError::Denied
                               : status == 503 ? HdfsError::Standby
                                               : HdfsError::Failed;
        report(exchange, status, {kind, std::string(why)});
    }

private:
    static void report(edge_web::Exchange& exchange, int status, const Problem& what) {
        http::Pairs fields{{"Content-Type", "application/json"}};
        if (status == 401) fields.emplace_back("WWW-Authenticate", "Basic realm=\"asterias\"");
        exchange.respond(status, fields, what.json());
    }

    port::Task<Answered<>> answer(edge_web::Exchange& exchange) {
        const http::Head& head = exchange.head();
        const std::string_view path = std::string_view(head.path).substr(kPathPrefix.size());
        const Request request = CO_TRY(Request::parse(path, head.query_text));
        if (request.operation == "token" && head.method == "POST") {
            const std::string token = CO_TRY(co_await login_.grant_token(exchange));
            exchange.respond(
                200, {{"Content-Type", "application/json"}, {"Cache-Control", "no-store"}}, token);
            co_return Answered<>();
        }
        edge::User user = CO_TRY(co_await login_.user_of(exchange));
        if (!exchange.admit(user))
            co_return problem(HdfsError::Standby,
                              "the user is at its connections-max or commands-per-second");
        const Operation* operation = CO_TRY(operation_of(request, head.method));
        Tree tree(gateway_, std::move(user), exchange.peer(), exchange.claimed_addresses());
        CO_TRY(co_await tree.consult(request.place));
        const Visit visit{exchange, request, tree};
        co_return co_await operation->run(visit);
    }

    edge::Gateway& gateway_;
    Login login_;
};

}  // namespace

std::unique_ptr<edge_web::Handler> make_handler(edge::Gateway& gateway) {
    return std::make_unique<WebHdfs>(gateway);
}

}  // namespace asterias::edge_webhdfs
