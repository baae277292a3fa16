// The operations on whole objects.
#include "edge/file/download.h"
#include "edge/s3/operations.h"
#include "edge/s3/transfer.h"
#include "edge/s3/versions.h"
#include "proto/s3/dates.h"

namespace asterias::edge_s3 {
namespace {

// Reads the first piece before it sends the head, so that an early failure gets an error status.
// The references must outlive the task.
Served send_content(Call& call, edge::Download& download, int status, http::Pairs fields) {
    const uint64_t length = download.left();
    Bytes piece = CO_TRY(checked(co_await download.read()));
    call.exchange.begin(status, fields, length);
    while (co_await call.exchange.write(std::exchange(piece, {})) && download.left() > 0) {
        auto next = co_await download.read();
        if (!next) break;  // the server then closes the connection
        piece = std::move(*next);
    }
    co_return Checked<>();
}

Checked<std::optional<s3::Range>> wanted_range(const s3::Request& request,
                                               const file::Entry& entry) {
    const auto header = request.header("range"), guard = request.header("if-range");
    // If-Range must match the ETag. A date has only seconds, so it could match a newer object.
    if (!header || (guard && *guard != in_quotes(entry.etag))) return std::nullopt;
    return s3::range_in(*header, entry.bytes);
}

// Copies an object without moving its bytes. An encrypted copy keeps the data key of its source,
// and wraps it with the target's key. The references must outlive the task.
port::Task<Checked<file::Written>> share_chunks(Call& call, const Source& source, Target target,
                                                file::Commit commit) {
    const auto algorithm = CO_TRY(algorithm_in(call.request));
    if (algorithm && !find_header(commit.headers, s3::Checksum{*algorithm}.header()))
        co_return s3::unsupported("a copy with another checksum than that of its source");
    target.key = CO_TRY(checked(edge::DataKey::unwrap(call.files, source.object.manifest.headers,
                                                      source.encryption.customer_key)));
    CO_TRY(checked(target.key.rewrap(target.encryption, commit.headers)));
    target.conceal_checksums(commit.headers);
    const file::Copy copy{source.path,
                          commit.path,
                          std::move(commit.headers),
                          {.version = source.object.entry.version},
                          commit.condition,
                          source.version_id,
                          std::move(commit.attributes)};
    auto copied = co_await call.files.ask(copy);
    if (!copied && copied.error().why == file::Refusal::Changed && copy.of_target.etag.empty())
        co_return s3::fault(503, "SlowDown", "the source was replaced meanwhile; try again");
    co_return checked(std::move(copied));
}

// Copies an object through the gateway, into one part. The references must outlive the task.
port::Task<Checked<file::Written>> rewrite(Call& call, const Source& source, Target target,
                                           file::Commit commit) {
    auto algorithm = CO_TRY(algorithm_in(call.request));
    for (const file::Header& old : checksum_headers(commit.headers)) {
        if (!algorithm) algorithm = s3::checksum_named(old.name.substr(old.name.rfind('-') + 1));
        std::erase(commit.headers, old);
    }
    CO_TRY(call.expect_bucket());
    edge::Upload upload(call.files, target.key);
    const s3::Range whole{0, source.object.entry.bytes};
    const auto summary = CO_TRY(co_await pass_on(call, source, whole, algorithm, upload));
    commit.etag = target.etag_of(summary.md5);
    if (summary.checksum) {
        commit.headers.push_back({summary.checksum->header(), summary.checksum->text});
        commit.headers.push_back({kChecksumType, "FULL_OBJECT"});
    }
    target.conceal_checksums(commit.headers);
    co_return checked(co_await upload.finish(std::move(commit)));
}

// A copy takes no lock and no ACL from its source.
Checked<file::Attributes> attributes_of_copy(Call& call, const file::Object& source) {
    const auto directive = call.request.header("x-amz-tagging-directive").value_or("COPY");
    if (directive != "COPY" && directive != "REPLACE")
        return s3::invalid("x-amz-tagging-directive must be COPY or REPLACE");
    file::Attributes attributes = TRY(attributes_of(call));
    if (directive == "COPY") attributes.tags = source.attributes.tags;
    return attributes;
}

}  // namespace

Served put_object(Call& call) {
    CO_TRY(call.permit(Action::PutObject, call.path()));
    file::Commit commit{.path = call.path(), .headers = headers_to_store(call.request)};
    commit.condition = CO_TRY(condition_of(call));
    commit.attributes = CO_TRY(attributes_of(call));
    s3::Payload payload = CO_TRY(call.payload());
    CO_TRY(call.expect_bucket());
    const Target target = CO_TRY(new_target(call));
    edge::Upload upload(call.files, target.key);
    const s3::Payload::Summary summary = CO_TRY(co_await receive(call, payload, upload));
    commit.etag = target.etag_of(summary.md5);
    http::Pairs fields{{"ETag", in_quotes(commit.etag)}};
    if (const auto& checksum = summary.checksum) {
        commit.headers.push_back({checksum->header(), checksum->text});
        commit.headers.push_back({kChecksumType, "FULL_OBJECT"});
        fields.emplace_back(checksum->header(), checksum->text);
    }
    target.conceal_checksums(commit.headers);
    confirm(target.encryption, fields);
    const file::Written written =
        CO_TRY(checked(co_await upload.finish(std::move(commit), call.premise())));
    announce_new_version(call, written);
    co_return call.respond(200, fields);
}

Served copy_object(Call& call) {
    CO_TRY(call.permit(Action::PutObject, call.path()));
    const std::string_view directive =
        call.request.header("x-amz-metadata-directive").value_or("COPY");
    if (directive != "COPY" && directive != "REPLACE")
        co_return s3::invalid("x-amz-metadata-directive must be COPY or REPLACE");
    const Target target = CO_TRY(new_target(call));
    const Source source = CO_TRY(co_await find_source(call));
    file::Commit commit{.path = call.path(), .headers = source.object.manifest.headers};
    commit.condition = CO_TRY(condition_of(call));
    commit.attributes = CO_TRY(attributes_of_copy(call, source.object));
    if (directive == "REPLACE") {
        commit.headers = headers_to_store(call.request);
        for (file::Header& header : checksum_headers(source.object.manifest.headers))
            commit.headers.push_back(std::move(header));
    }
    const auto copy = source.encryption.kind == target.encryption.kind ? share_chunks : rewrite;
    const file::Written entry = CO_TRY(co_await copy(call, source, target, std::move(commit)));
    announce_new_version(call, entry);
    http::Pairs fields;
    confirm(target.encryption, fields);
    co_return call.respond(s3::Document("CopyObjectResult")
                               .text("LastModified", s3::iso_date_of(entry.modified_ms / 1000))
                               .text("ETag", in_quotes(entry.etag)),
                           std::move(fields));
}

Served get_object(Call& call) {
    const s3::Request& request = call.request;
    const file::VersionId id =
        CO_TRY(permit_version(call, Action::GetObject, Action::GetObjectVersion));
    file::Object object = CO_TRY(co_await find_version(call, id));
    const edge::Encryption encryption = CO_TRY(unlock(call, object));
    const file::Entry entry = object.entry;
    http::Pairs fields = fields_of(object, request);
    confirm(encryption, fields);
    add_attribute_fields(call, object.attributes, fields);
    const auto verdict = s3::precondition_of(request, "", entry.etag, entry.modified_ms / 1000);
    if (verdict == s3::Precondition::NotModified) co_return call.respond(304, fields);
    if (verdict == s3::Precondition::Fails)
        co_return s3::fault(412, "PreconditionFailed", "a condition of the request does not hold");
    const auto part = CO_TRY(wanted_range(request, entry));
    const s3::Range range = part.value_or(s3::Range{0, entry.bytes});
    if (part)
        fields.emplace_back("Content-Range", "bytes " + std::to_string(range.offset) + "-" +
                                                 std::to_string(range.offset + range.length - 1) +
                                                 "/" + std::to_string(entry.bytes));
    else if (http::is_named(request.header("x-amz-checksum-mode").value_or(""), "enabled"))
        for (const auto& [name, value] : checksum_headers(object.manifest.headers))
            fields.emplace_back(name, value);
    const int status = part ? 206 : 200;
    if (request.method == "GET" && range.length > 0) {
        edge::Download download(call.files, object, {range.offset, range.length},
                                encryption.customer_key);
        co_return co_await send_content(call, download, status, std::move(fields));
    }
    call.exchange.begin(status, fields, range.length);
    co_return Checked<>();
}

Served head_object(Call& call) { return get_object(call); }

}  // namespace asterias::edge_s3
