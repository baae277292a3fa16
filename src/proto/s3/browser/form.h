// proto/s3/browser/form.h: turns an upload by an HTML form into the PUT that it stands for.
// 1. The PUT asks only for what the form's fields ask for. The signature does not cover the headers
//    and the query of the POST, so only the headers that describe the client are carried over.
// 2. The fields are checked against the form's policy here. The PUT carries the policy and its
//    signature, which claim_of() and verify() treat like any other signature.
// Threading: values and pure functions. Reference: "POST Object" and "POST Policy" in the S3 API.
#pragma once

#include <map>

#include "proto/s3/fault.h"
#include "proto/s3/limits.def"
#include "proto/s3/request.h"

namespace asterias::s3 {

// Reads the body of an HTML form that uploads one file.
// 1. The fields before the file are kept. The file streams, and later fields are ignored.
// 2. The reader holds at most kFormBytesMax of fields, and less than one delimiter of the file.
// 3. The result does not depend on how the input was cut into pieces.
// Threading: one owner. Reference: RFC 7578, and RFC 2046, section 5.1.1.
struct FormFields {
    // Names are in lower case. The values of a repeated field are joined with commas.
    std::map<std::string, std::string, std::less<>> values;
    std::string file_name;  // without its folders

    // Returns an empty text for a field that is absent.
    std::string_view operator[](std::string_view name) const {
        const auto found = values.find(name);
        return found == values.end() ? std::string_view() : found->second;
    }
    bool operator==(const FormFields&) const = default;
};

class FormReader {
public:
    static Checked<FormReader> of(std::string_view content_type);

    // Takes the next piece of the body. Returns the next bytes of the file, which may be none.
    Checked<std::string> add(std::string_view piece);
    // At the end of the body. The file is whole only if this succeeds.
    Checked<> finish() const;

    bool has_reached_file() const { return stage_ >= Stage::File; }
    // Requires: has_reached_file().
    const FormFields& fields() const { return fields_; }

private:
    enum class Stage : uint8_t { Preamble, Head, Value, File, Rest };

    explicit FormReader(std::string_view boundary) : delimiter_("\r\n--" + std::string(boundary)) {}
    Checked<> keep(std::string_view text, size_t separator_bytes);
    Checked<> end_stage();
    Checked<> take_head(std::string_view head);

    std::string delimiter_;
    Stage stage_ = Stage::Preamble;
    std::string undecided_ = "\r\n";  // may begin a separator; the first one has no line break
    std::string text_;                // of the present stage, unless that is File
    std::string name_;                // of the present field
    size_t kept_bytes_ = 0;           // before the file, or behind it
    FormFields fields_;
};

// Returns true for a POST to a bucket itself.
bool is_form(const Request& request);

// The policy's condition content-length-range.
struct FileSizes {
    uint64_t least = 0, most = UINT64_MAX;
    Checked<> check(uint64_t bytes, bool is_whole) const;
};

struct FormUpload {
    Request put;  // without a length
    FileSizes sizes;
    int status = 204;      // of a success
    std::string redirect;  // where the browser goes after a success, or empty

    // Returns `redirect` with the parameters that name the stored object.
    std::string redirect_for(std::string_view etag) const;
};

// `second` is the present time, which decides whether the policy has expired.
Checked<FormUpload> upload_of(const Request& post, FormFields fields, int64_t second);

// The document in which a signer states what a form may upload.
// Threading: pure functions. Reference: "POST Policy" in the S3 API.

// Succeeds if the policy among the fields has not expired, all its conditions hold, and a condition
// names each field. Returns the sizes that the policy allows. It does not check the signature.
Checked<FileSizes> check_form_policy(const FormFields& fields, int64_t second);

}  // namespace asterias::s3
