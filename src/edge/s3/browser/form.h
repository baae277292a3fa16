// edge/s3/browser/form.h: lets put_object() serve an upload by an HTML form. The form gives the
// call the request of a PUT, the file as its body, and the response that the form asks for.
// Threading: one shard. The exchange outlives the form, and the form outlives its tasks.
#pragma once

#include "edge/web/exchange.h"
#include "proto/s3/browser/form.h"

namespace asterias::edge_s3 {

class Form {
public:
    explicit Form(edge_web::Exchange& exchange) : exchange_(exchange) {}

    // Reads the fields before the file, and checks them against the form's policy at the time
    // `second`. Returns the PUT, whose signature is not yet verified. `post` must outlive the task.
    port::Task<s3::Checked<s3::Request>> open(const s3::Request& post, int64_t second);
    // Returns the next bytes of the file, or none once the whole body has passed its checks.
    port::Task<s3::Checked<Bytes>> read();
    // Responds to a successful upload. `fields` are those of the response to the PUT.
    void respond(http::Pairs fields);

private:
    port::Task<s3::Checked<>> read_piece();
    std::string location() const;

    edge_web::Exchange& exchange_;
    std::optional<s3::FormReader> reader_;
    s3::FormUpload upload_;
    std::string content_;  // the bytes of the file that read() has not yet returned
    uint64_t file_bytes_ = 0;
    bool has_ended_ = false;
};

}  // namespace asterias::edge_s3
