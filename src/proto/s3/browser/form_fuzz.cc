// Fuzzes the body of a form and its policy. The parser must read the same fields at any cut.
#include "base/check.h"
#include "proto/s3/browser/form.h"
#include "proto/s3/browser/test_forms.h"
#include "proto/s3/signature.h"
#include "wire/json/json.h"

using namespace asterias;

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* bytes, size_t size) {
    const std::string_view text(reinterpret_cast<const char*>(bytes), size);
    std::ignore = s3::FormReader::of("multipart/form-data;" + std::string(text));
    std::ignore = s3::check_form_policy({{{"policy", json::to_base64(text)}}}, 0);
    const s3::WholeForm form = s3::form_in(text, size);
    CHECK(form == s3::form_in(text, 1 + size % 7), "cuts do not matter");
    const auto upload = s3::upload_of({.method = "POST", .name = {"b"}}, form.fields, 0);
    if (!upload) return 0;
    const auto operation = s3::operation_of(upload->put);
    CHECK(!operation || *operation == s3::Operation::PutObject, "a form only puts an object");
    for (const auto& [name, value] : upload->put.fields)
        CHECK(http::is_header_value(name + value), "a field stays one header");
    CHECK(http::is_header_value(upload->redirect_for("\"tag\"")), "an address stays one header");
    if (const auto claim = s3::claim_of(upload->put); claim && *claim)
        std::ignore = s3::verify(upload->put, **claim, "secret");
    return 0;
}
