#include "proto/zookeeper/sasl.h"

#include "base/ascii.h"
#include "wire/text.h"

namespace asterias::zookeeper {

std::string digest_challenge(std::string_view nonce) {
    return R"(realm="zk-sasl-md5",nonce=")" + std::string(nonce) +
           R"(",charset=utf-8,algorithm=md5-sess)";
}

DigestResponse::DigestResponse(std::string_view text) {
    while (!text.empty()) {
        const std::string name = lower_case(wire::strip(wire::take_until(text, '='), " ,"));
        std::string value;
        for (bool is_quoted = false; !text.empty(); text.remove_prefix(1)) {
            if (text[0] == ',' && !is_quoted) break;
            if (text[0] == '"') {
                is_quoted = !is_quoted;
                continue;
            }
            if (text[0] == '\\' && text.size() > 1) text.remove_prefix(1);
            value += text[0];
        }
        directives_.emplace(name, std::move(value));
    }
}

std::string DigestResponse::operator[](const std::string& name) const {
    const auto found = directives_.find(name);
    return found == directives_.end() ? "" : found->second;
}

DigestResponse::Proofs DigestResponse::proofs(
    const std::function<std::string(std::string_view)>& md5, const std::string& password) const {
    const DigestResponse& sent = *this;
    std::string key = md5(sent["username"] + ":" + sent["realm"] + ":" + password) + ":" +
                      sent["nonce"] + ":" + sent["cnonce"];
    if (directives_.contains("authzid")) key += ":" + sent["authzid"];
    const auto proof = [&](const std::string& method) {
        return to_hex(md5(to_hex(md5(key)) + ":" + sent["nonce"] + ":" + sent["nc"] + ":" +
                          sent["cnonce"] +
                          ":auth:" + to_hex(md5(method + ":" + sent["digest-uri"]))));
    };
    return {proof("AUTHENTICATE"), proof("")};
}

}  // namespace asterias::zookeeper
