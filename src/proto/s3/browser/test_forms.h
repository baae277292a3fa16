// proto/s3/browser/test_forms.h: forms from text, for the tests and the fuzzer.
#pragma once

#include "base/result.h"
#include "proto/s3/browser/form.h"

namespace asterias::s3 {

struct WholeForm {
    FormFields fields;
    std::string content;  // of the file, or "!" and an error code
    bool operator==(const WholeForm&) const = default;
};

// Reads a body with the boundary "b", `step` bytes at a time.
inline WholeForm form_in(std::string_view body, size_t step) {
    const auto read = [&]() -> Checked<WholeForm> {
        FormReader reader = TRY(FormReader::of("multipart/form-data; boundary=b"));
        std::string content;
        for (size_t at = 0; at < body.size(); at += step)
            content += TRY(reader.add(body.substr(at, step)));
        TRY(reader.finish());
        return WholeForm{reader.fields(), content};
    };
    const auto form = read();
    return form ? *form : WholeForm{{}, "!" + std::string(form.error().code)};
}

}  // namespace asterias::s3
