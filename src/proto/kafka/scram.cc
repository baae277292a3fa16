#include "proto/kafka/scram.h"

#include <algorithm>
#include <optional>

#include "base/ascii.h"
#include "wire/json/json.h"
#include "wire/text.h"

namespace asterias::kafka {
namespace {

// A name has =2C for a comma, and =3D for an equals sign. Like Kafka, this applies no SASLprep.
std::optional<std::string> name_in(std::string_view attribute, std::string_view start) {
    if (!take_prefix(attribute, start) || attribute.empty()) return std::nullopt;
    std::string name;
    while (!attribute.empty()) {
        if (take_prefix(attribute, "=2C")) {
            name += ',';
        } else if (take_prefix(attribute, "=3D")) {
            name += '=';
        } else {
            if (attribute[0] == '=' || attribute[0] == '\0') return std::nullopt;
            name += attribute[0];
            attribute.remove_prefix(1);
        }
    }
    return name;
}

bool is_nonce(std::string_view text) {
    return !text.empty() && std::ranges::all_of(text, [](char c) { return c > ' ' && c <= '~'; });
}

std::unexpected<Error> not_scram() {
    return fail(Errc::InvalidArgument, "the token is not a message of the mechanism SCRAM");
}

}  // namespace

Result<ScramDialogue> ScramDialogue::begin(std::string_view message) {
    std::string_view rest = message;
    const std::string_view binding = wire::take_until(rest, ','),
                           actor = wire::take_until(rest, ',');
    if (binding.starts_with("p=")) return fail(Errc::Unsupported, "channel binding is not offered");
    ScramDialogue dialogue;
    dialogue.header_ = message.substr(0, message.size() - rest.size());
    dialogue.said_ = rest;
    const auto name = name_in(wire::take_until(rest, ','), "n=");
    std::string_view nonce = wire::take_until(rest, ',');
    if ((binding != "n" && binding != "y") || !name || !take_prefix(nonce, "r=") ||
        !is_nonce(nonce))
        return not_scram();
    if (!actor.empty() && name_in(actor, "a=") != name)
        return fail(Errc::Unsupported, "a user cannot act as another one");
    // Like Kafka, this ignores all other extensions.
    while (!rest.empty())
        if (wire::take_until(rest, ',') == "tokenauth=true")
            return fail(Errc::Unsupported,
                        "delegation tokens are not offered; send a token of asterias user token as "
                        "the password of the mechanism PLAIN");
    dialogue.user_ = *name;
    dialogue.client_nonce_ = nonce;
    return dialogue;
}

std::string ScramDialogue::challenge(std::string_view nonce, std::string_view salt,
                                     uint32_t iterations) {
    whole_nonce_ = client_nonce_ + std::string(nonce);
    std::string message =
        "r=" + whole_nonce_ + ",s=" + json::to_base64(salt) + ",i=" + std::to_string(iterations);
    said_ += "," + message;
    return message;
}

Result<ScramDialogue::Claim> ScramDialogue::read_claim(std::string_view message) const {
    const size_t end = message.rfind(",p=");
    if (end == message.npos) return not_scram();
    auto proof = json::from_base64(message.substr(end + 3));
    std::string_view rest = message.substr(0, end);
    const std::string_view binding = wire::take_until(rest, ','),
                           nonce = wire::take_until(rest, ',');
    // Some clients send the header "n,," here even if their first message had another one.
    if (!proof || (binding != "c=" + json::to_base64(header_) && binding != "c=biws"))
        return not_scram();
    // Before its version 2.6.1, librdkafka puts its own nonce in front once more.
    if (nonce != "r=" + whole_nonce_ && nonce != "r=" + client_nonce_ + whole_nonce_)
        return fail(Errc::InvalidArgument, "the nonce is not that of this login");
    return Claim{said_ + "," + std::string(message.substr(0, end)), std::move(*proof)};
}

std::string ScramDialogue::acceptance(std::string_view signature) {
    return "v=" + json::to_base64(signature);
}

}  // namespace asterias::kafka
