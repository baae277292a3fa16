#include "edge/webhdfs/transfer.h"

#include "edge/file/download.h"
#include "edge/file/upload.h"
#include "edge/webhdfs/limits.def"
#include "proto/http/url.h"
#include "wire/json/writer.h"

namespace asterias::edge_webhdfs {
namespace {

Answered<> redirect(const Visit& visit, const std::string& added) {
    const http::Head& head = visit.exchange.head();
    const auto host = head.header("host");
    if (!host) return problem(HdfsError::Invalid, "the request needs the header Host");
    std::string url = (visit.exchange.is_encrypted() ? "https://" : "http://") +
                      std::string(*host) + head.path + "?" + added;
    for (const auto& [name, value] : visit.request.parameters)
        if (name != "noredirect" && name != "data")
            url += "&" + http::percent_encoded(name) + "=" + http::percent_encoded(value);
    if (TRY(visit.request.flag("noredirect")))
        visit.respond(json::Object().add("Location", url).text());
    else
        visit.exchange.respond(307, {{"Location", url}});
    return {};
}

}  // namespace

// The redirect URL names the version, and Hadoop's client reuses it for each seek. After an error,
// the client silently retries the original URL at its offset, and so would continue in a newer
// version. Only UnsupportedOperationException reaches the application.
port::Task<Answered<>> open_file(const Visit& visit) {
    const HdfsPath& place = visit.request.place;
    const uint64_t version = CO_TRY(visit.request.number("version", 0));
    const edge::Download::Range range{.offset = CO_TRY(visit.request.number("offset", 0)),
                                      .bytes = CO_TRY(visit.request.number("length", UINT64_MAX))};
    if (place.key.empty()) co_return problem(HdfsError::NotFound, place.shown() + " is not a file");
    CO_TRY(visit.tree.require(Tree::Use::Read, place, Tree::Extent::File));
    const file::Stat stat{place.file()};
    const auto object = co_await visit.tree.files().ask(stat);
    if (!object) co_return problem_of(object.error(), place);
    const bool has_version = visit.request.parameters.contains("version");
    if (has_version && version != object->entry.version)
        co_return problem(HdfsError::Unsupported,
                          place.shown() + " was replaced while it was read; open it again");
    if (range.offset > object->entry.bytes)
        co_return problem(HdfsError::BehindEnd, "the offset is behind the end of " + place.shown());
    if (!has_version) co_return redirect(visit, "version=" + std::to_string(object->entry.version));

    edge::Download download(visit.tree.files(), *object, range, "", visit.tree.application());
    const uint64_t length = download.left();
    auto piece = co_await download.read();
    if (!piece) co_return problem_of(piece.error(), place);
    visit.exchange.be_patient(kTransferPatience);
    visit.exchange.begin(
        200, {{"Content-Type", "application/octet-stream"}, {"X-Content-Type-Options", "nosniff"}},
        length);
    while (piece && !piece->empty()) {
        const bool is_wanted = co_await visit.exchange.write(std::move(*piece));
        if (!is_wanted) break;
        piece = co_await download.read();
    }
    co_return Answered<>();
}

port::Task<Answered<>> create_file(const Visit& visit) {
    const HdfsPath& place = visit.request.place;
    const bool replaces = CO_TRY(visit.request.flag("overwrite")) ||
                          http::lower(visit.request.text("createflag")).contains("overwrite");
    const bool has_data = CO_TRY(visit.request.flag("data"));
    const bool makes_parent = http::lower(visit.request.text("createparent")) != "false";
    const file::Folders folders =
        CO_TRY(co_await visit.tree.prepare_file(place, {replaces, makes_parent}));
    if (!has_data) co_return redirect(visit, "data=true");

    visit.exchange.be_patient(kTransferPatience);
    auto key = co_await edge::default_key(visit.tree.files(), place.bucket);
    if (!key) co_return problem_of(key.error(), place);
    edge::Upload upload(visit.tree.files(), std::move(*key), visit.tree.application());
    for (;;) {
        auto piece = co_await visit.exchange.read();
        if (!piece) co_return problem(HdfsError::Failed, piece.error().context);
        if (piece->empty()) break;
        const auto written = co_await upload.write(std::move(*piece));
        if (!written) co_return problem_of(written.error(), place);
    }
    file::Commit commit{
        .path = place.file(), .condition = {.is_absent = !replaces}, .folders = folders};
    const auto entry = co_await upload.finish(std::move(commit));
    if (!entry) co_return problem_of(entry.error(), place);
    visit.exchange.respond(201, {});
    co_return Answered<>();
}

}  // namespace asterias::edge_webhdfs
