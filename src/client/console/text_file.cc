#include "client/console/text_file.h"

#include <algorithm>
#include <cstdint>
#include <iconv.h>

#include "client/console/private_file.h"

namespace asterias::app {
namespace {

using namespace std::string_view_literals;

struct WideEncoding {
    const char* name;
    std::string_view mark, newline;
};
// The mark of UTF-32LE begins with that of UTF-16LE, so it comes first.
constexpr WideEncoding kWideEncodings[] = {{"UTF-32LE", "\xFF\xFE\0\0"sv, "\n\0\0\0"sv},
                                           {"UTF-32BE", "\0\0\xFE\xFF"sv, "\0\0\0\n"sv},
                                           {"UTF-16LE", "\xFF\xFE"sv, "\n\0"sv},
                                           {"UTF-16BE", "\xFE\xFF"sv, "\0\n"sv}};

const WideEncoding* wide_encoding_of(std::string_view saved) {
    for (const WideEncoding& encoding : kWideEncodings)
        if (saved.starts_with(encoding.mark)) return &encoding;
    return nullptr;
}

Result<std::string> from_wide(std::string saved, const std::string& encoding) {
    std::string text(2 * saved.size(), '\0');
    char *in = saved.data(), *out = text.data();
    size_t unread = saved.size(), room = text.size();
    if (const iconv_t converter = ::iconv_open("UTF-8", encoding.c_str());
        reinterpret_cast<intptr_t>(converter) != -1) {
        ::iconv(converter, &in, &unread, &out, &room);
        ::iconv_close(converter);
    }
    text.resize(text.size() - room);
    if (unread == 0) return text;
    return fail(Errc::InvalidArgument, "cannot be read as " + encoding + " at byte " +
                                           std::to_string(saved.size() - unread) +
                                           ". Save it as UTF-8");
}

}  // namespace

std::string_view newline_of(std::string_view saved) {
    const WideEncoding* wide = wide_encoding_of(saved);
    return wide ? wide->newline : "\n";
}

Result<std::string> as_utf8(std::string_view saved) {
    std::string text(saved);
    if (const WideEncoding* wide = wide_encoding_of(saved)) text = TRY(from_wide(text, wide->name));
    if (text.starts_with(kByteOrderMark)) text.erase(0, kByteOrderMark.size());
    return text;
}

Result<std::string> plain_text(std::string_view saved) {
    std::string text = TRY(as_utf8(saved));
    if (const size_t zero = text.find('\0'); zero != text.npos)
        return fail(Errc::InvalidArgument,
                    "is not text: it has a zero byte at " + std::to_string(zero) +
                        ". If it is UTF-16 without a byte-order mark, save it as UTF-8");
    if (!text.contains('\n')) std::ranges::replace(text, '\r', '\n');
    std::string plain;
    plain.reserve(text.size());
    for (size_t at = 0; at < text.size(); ++at) {
        const bool ends_line = text[at] == '\n';
        while (ends_line && plain.ends_with('\r'))
            plain.pop_back();
        plain += text[at];
        // Files that were joined with cat have a mark each.
        if (ends_line && std::string_view(text).substr(at + 1).starts_with(kByteOrderMark))
            at += kByteOrderMark.size();
    }
    return plain;
}

Result<std::string> read_text_file(const std::string& path, size_t bytes_max,
                                   std::string_view limit) {
    const std::string saved = TRY(read_input(path, bytes_max));
    const std::string name = path == "-" ? "standard input" : path;
    if (const size_t kib = bytes_max / 1024; saved.size() > bytes_max)
        return fail(Errc::InvalidArgument, name + " is larger than " +
                                               (kib % 1024 ? std::to_string(kib) + " KiB"
                                                           : std::to_string(kib / 1024) + " MiB") +
                                               " (" + std::string(limit) + ")");
    auto text = plain_text(saved);
    if (!text) text.error().context = name + " " + text.error().context;
    return text;
}

Result<std::string> read_text_file(const std::string& path) {
    return read_text_file(path, kTextFileBytesMax, "text-file-bytes-max");
}

}  // namespace asterias::app
