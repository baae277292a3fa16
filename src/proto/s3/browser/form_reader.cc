#include "proto/s3/browser/form_reader.h"

#include <algorithm>
#include <utility>

#include "base/ascii.h"
#include "base/result.h"
#include "proto/http/request.h"

namespace asterias::s3 {
namespace {

constexpr size_t kBoundaryBytesMax = 70;

std::unexpected<Fault> malformed_form(const std::string& why) {
    return fault(400, "MalformedPOSTRequest", "the body is not valid multipart/form-data: " + why);
}

// Removes a value from the front of `rest`, up to and including its semicolon. Browsers do not
// escape the backslashes of a path, so a backslash escapes only a quote.
std::string cut_attribute(std::string_view& rest) {
    rest = http::trimmed(rest);
    if (!take_prefix(rest, "\"")) return std::string(http::trimmed(http::cut(rest, ";")));
    std::string value(http::cut(rest, "\""));
    while (value.ends_with('\\') && !rest.empty()) {
        value.back() = '"';
        value += http::cut(rest, "\"");
    }
    http::cut(rest, ";");
    return value;
}

// Returns a parameter of a header such as `form-data; name="key"`, or an empty text.
std::string attribute_of(std::string_view header, std::string_view wanted) {
    http::cut(header, ";");
    while (!header.empty()) {
        const std::string_view name = http::trimmed(http::cut(header, "="));
        std::string value = cut_attribute(header);
        if (http::is_named(name, wanted)) return value;
    }
    return {};
}

}  // namespace

Checked<FormReader> FormReader::of(std::string_view content_type) {
    const std::string_view type = http::trimmed(content_type.substr(0, content_type.find(';')));
    if (!http::is_named(type, "multipart/form-data"))
        return fault(412, "PreconditionFailed",
                     "a POST to a bucket must have the Content-Type multipart/form-data");
    const std::string boundary = attribute_of(content_type, "boundary");
    if (boundary.empty() || boundary.size() > kBoundaryBytesMax)
        return malformed_form("Content-Type needs a boundary of 1 to 70 characters");
    return FormReader(boundary);
}

Checked<std::string> FormReader::add(std::string_view piece) {
    const std::string input = std::exchange(undecided_, {}).append(piece);
    std::string_view rest = input;
    std::string content;
    while (stage_ != Stage::Rest) {
        const std::string_view separator =
            stage_ == Stage::Head ? std::string_view("\r\n\r\n") : delimiter_;
        const size_t found = rest.find(separator);
        const bool ends = found != std::string_view::npos;
        const size_t size =
            ends ? found : rest.size() - std::min(rest.size(), separator.size() - 1);
        if (stage_ == Stage::File)
            content = rest.substr(0, size);
        else
            TRY(keep(rest.substr(0, size), ends ? separator.size() : 0));
        if (!ends) {
            undecided_ = rest.substr(size);
            return content;
        }
        rest.remove_prefix(size + separator.size());
        TRY(end_stage());
    }
    TRY(keep(rest, 0));
    return content;
}

Checked<> FormReader::keep(std::string_view text, size_t separator_bytes) {
    kept_bytes_ += text.size() + separator_bytes;
    if (kept_bytes_ > kFormBytesMax)
        return fault(400, "MaxPostPreDataLengthExceeded",
                     "a form may have 20 KiB besides its one file, whose field must be named file "
                     "(s3-form-bytes-max)");
    text_ += text;
    return {};
}

Checked<> FormReader::end_stage() {
    const std::string text = std::exchange(text_, {});
    if (stage_ == Stage::Head) return take_head(text);
    if (stage_ == Stage::Value) {
        const auto [field, is_new] = fields_.values.try_emplace(name_, text);
        if (!is_new && name_ == "key") return invalid("the form has the field key twice");
        if (!is_new) field->second.append(",").append(text);
    }
    if (stage_ == Stage::File) kept_bytes_ = 0;
    stage_ = stage_ == Stage::File ? Stage::Rest : Stage::Head;
    return {};
}

// `head` begins with the rest of the delimiter's line.
Checked<> FormReader::take_head(std::string_view head) {
    if (!http::trimmed(http::cut(head, "\r\n")).empty())
        return malformed_form("a boundary is followed by other text");
    std::string_view disposition;
    while (!head.empty()) {
        std::string_view line = http::cut(head, "\r\n");
        if (http::is_named(http::cut(line, ":"), "content-disposition")) disposition = line;
    }
    name_ = http::lower(attribute_of(disposition, "name"));
    if (name_.empty()) return malformed_form("a part has no Content-Disposition with a name");
    stage_ = name_ == "file" ? Stage::File : Stage::Value;
    if (stage_ == Stage::File) {
        const std::string path = attribute_of(disposition, "filename");
        fields_.file_name = path.substr(path.find_last_of("/\\") + 1);
    }
    return {};
}

Checked<> FormReader::finish() const {
    if (stage_ < Stage::File) return invalid("the form needs a field named file, after the others");
    const std::string_view behind = http::trimmed(text_);
    if (stage_ == Stage::File || !(behind.starts_with("--") || behind.starts_with("\r\n")))
        return malformed_form("the file is not followed by a boundary");
    return {};
}

}  // namespace asterias::s3
