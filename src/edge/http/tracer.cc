#include "edge/http/tracer.h"

#include "edge/http/limits.def"
#include "proto/resp/command_table.h"

namespace asterias::edge_http {
namespace {

constexpr std::string_view kDigits = "0123456789abcdef";
constexpr std::string_view kForm = "vv-tttttttttttttttttttttttttttttttt-pppppppppppppppp-ff";

std::string_view part_of(std::string_view header, char letter) {
    return header.substr(kForm.find(letter), kForm.rfind(letter) + 1 - kForm.find(letter));
}

// Reads the sampled flag of a W3C traceparent header. Versions after 00 may append fields.
bool is_sampled(std::string_view header) {
    if (header.size() < kForm.size() || header.starts_with("ff")) return false;
    if (header.size() > kForm.size() && (header.starts_with("00") || header[kForm.size()] != '-'))
        return false;
    for (size_t i = 0; i < kForm.size(); ++i)
        if (kForm[i] == '-' ? header[i] != '-' : !kDigits.contains(header[i])) return false;
    for (const char id : {'t', 'p'})
        if (part_of(header, id).find_first_not_of('0') == header.npos) return false;
    return kDigits.find(part_of(header, 'f')[1]) % 2 == 1;
}

// Keys and values stay out of the log.
std::string_view name_of(const edge::Call& call) {
    if (call.transaction) return "a transaction";
    const resp::CommandSpec* spec = resp::find_command(call.commands[0][0].view());
    return spec ? spec->name : "an unknown command";
}

}  // namespace

std::optional<Tracer::Span> Tracer::begin(const Request& request, const edge::Call& call) {
    const std::string_view header = request.header("traceparent").value_or("");
    if (!is_sampled(header)) return std::nullopt;
    const Instant now = shard_.clock().now();
    if (now - second_ >= seconds(1)) {
        second_ = now;
        spans_ = 0;
    }
    if (++spans_ > kSpansMax) return std::nullopt;
    std::string id = std::string(part_of(header, 't')) + '-';
    const uint64_t drawn = shard_.entropy().next() | 1;
    for (int shift = 60; shift >= 0; shift -= 4)
        id += kDigits[drawn >> shift & 15];
    return Span{id, std::string(part_of(header, 'p')), std::string(name_of(call)), now};
}

void Tracer::end(const Span& span, const edge::Answer& answer) {
    std::string line =
        "trace " + span.id + " (parent " + span.parent + "): " + span.command + " took " +
        std::to_string((shard_.clock().now() - span.began) / microseconds(1)) + " us";
    if (answer.evidence.leader)
        line += "; leader " + to_string(answer.evidence.leader) + ", revision " +
                std::to_string(answer.evidence.revision());
    if (const std::string_view text = answer.reply.text.view(); answer.failed())
        line.append("; failed with ").append(text.substr(0, text.find(' ')));
    log_.info(std::move(line));
}

}  // namespace asterias::edge_http
