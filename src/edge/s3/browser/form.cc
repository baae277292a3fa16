#include "edge/s3/browser/form.h"

#include <algorithm>
#include <utility>

#include "proto/s3/xml.h"

namespace asterias::edge_s3 {

port::Task<s3::Checked<s3::Request>> Form::open(const s3::Request& post, int64_t second) {
    reader_ = CO_TRY(s3::FormReader::of(post.header("content-type").value_or("")));
    while (!reader_->has_reached_file())
        CO_TRY(co_await read_piece());
    upload_ = CO_TRY(s3::upload_of(post, reader_->fields(), second));
    co_return upload_.put;
}

port::Task<s3::Checked<Bytes>> Form::read() {
    while (content_.empty() && !has_ended_)
        CO_TRY(co_await read_piece());
    file_bytes_ += content_.size();
    CO_TRY(upload_.sizes.check(file_bytes_, has_ended_));
    co_return Bytes::copy(std::exchange(content_, {}));
}

port::Task<s3::Checked<>> Form::read_piece() {
    const auto piece = co_await exchange_.read();
    if (!piece) co_return s3::fault(400, "IncompleteBody", piece.error().context);
    has_ended_ = piece->empty();
    if (has_ended_) co_return reader_->finish();
    content_ = CO_TRY(reader_->add(piece->view()));
    co_return s3::Checked<>();
}

std::string Form::location() const {
    const s3::Request& put = upload_.put;
    const bool is_https = exchange_.is_encrypted() || put.header("x-forwarded-proto") == "https";
    return (is_https ? "https://" : "http://") + std::string(put.header("host").value_or("")) +
           put.path;
}

void Form::respond(http::Pairs fields) {
    const auto found = std::ranges::find(fields, "ETag", &http::Pairs::value_type::first);
    CHECK(found != fields.end(), "the response to a PUT has an ETag");
    const std::string etag = found->second;
    if (!upload_.redirect.empty()) {
        fields.emplace_back("Location", upload_.redirect_for(etag));
        return exchange_.respond(303, fields);
    }
    fields.emplace_back("Location", location());
    if (upload_.status != 201) return exchange_.respond(upload_.status, fields);
    fields.emplace_back("Content-Type", "application/xml");
    exchange_.respond(201, fields,
                      s3::Document("PostResponse")
                          .text("Location", location())
                          .text("Bucket", upload_.put.name.bucket)
                          .text("Key", upload_.put.name.key)
                          .text("ETag", etag)
                          .finish());
}

}  // namespace asterias::edge_s3
