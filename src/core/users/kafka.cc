#include "core/users/kafka.h"

#include <algorithm>
#include <array>
#include <utility>

#include "base/ascii.h"
#include "base/text.h"
#include "core/users/rules.h"
#include "wire/text.h"

namespace asterias::users {
namespace {

// The names of the values from Resource::Topic on, and from Operation::All on.
constexpr uint8_t kFirstValue = 2;
constexpr std::array<std::string_view, 4> kResourceWords = {"topic", "group", "cluster",
                                                            "transactional-id"};
constexpr std::array<std::string_view, 11> kOperationWords = {"all",
                                                              "read",
                                                              "write",
                                                              "create",
                                                              "delete",
                                                              "alter",
                                                              "describe",
                                                              "cluster-action",
                                                              "describe-configs",
                                                              "alter-configs",
                                                              "idempotent-write"};

template <typename Enum>
std::optional<Enum> value_named(std::span<const std::string_view> words, std::string_view word) {
    const auto found = std::ranges::find(words, word);
    if (found == words.end()) return std::nullopt;
    return static_cast<Enum>(kFirstValue + (found - words.begin()));
}

std::string entity_word(const std::string& name) {
    return name.empty() ? "*" : name == "*" ? "%2a" : escaped(name);
}

}  // namespace

void remove_scram(User& user, std::string_view start) {
    for (std::string& hash : user.passwords) {
        std::vector<std::string_view> parts = wire::split(hash, ",");
        std::erase_if(parts, [start](std::string_view part) { return part.starts_with(start); });
        hash = join_text(parts, ",");
    }
    std::erase(user.passwords, "");
}

std::map<unsigned, uint32_t> scram_iterations_of(const User& user) {
    std::map<unsigned, uint32_t> found;
    for (const std::string& hash : user.passwords)
        for (std::string_view part : wire::split(hash, ","))
            for (const unsigned bits : {256u, 512u})
                if (take_prefix(part, std::string(kScramStart) + std::to_string(bits) + '$'))
                    found[bits] = to_number<uint32_t>(part.substr(0, part.find('$'))).value_or(0);
    return found;
}

Result<void> check_quota(const QuotaEdit& edit) {
    const auto& [user, client] = edit.entity;
    if (!user && !client)
        return fail(Errc::InvalidArgument, "a quota needs a user, a client ID or both");
    if (std::max(user.value_or("").size(), client.value_or("").size()) > kUserRuleBytesMax)
        return fail(Errc::InvalidArgument,
                    "a name in a quota may have at most 1024 bytes (user-rule-bytes-max)");
    return {};
}

Result<Acl> parse_acl(std::span<const std::string> words) {
    const auto wrong = [] {
        return fail(Errc::InvalidArgument,
                    "an ACL has the form: acl USER allow|deny OPERATION RESOURCE "
                    "literal|prefixed NAME HOST");
    };
    if (words.size() != 7) return wrong();
    const auto operation = value_named<Operation>(kOperationWords, words[2]);
    const auto resource = value_named<Resource>(kResourceWords, words[3]);
    const bool denies = words[1] == "deny", is_prefix = words[4] == "prefixed";
    if (!operation || !resource || (!denies && words[1] != "allow") ||
        (!is_prefix && words[4] != "literal"))
        return wrong();
    return Acl{words[0], *resource, unescaped(words[5]), is_prefix, *operation, denies, words[6]};
}

Result<QuotaEdit> parse_quota(std::span<const std::string> words) {
    QuotaEdit edit;
    for (std::string_view word : words) {
        const auto name = [&word] { return word == "*" ? "" : unescaped(word); };
        bool is_valid = true;
        if (take_prefix(word, "user="))
            edit.entity.user = name();
        else if (take_prefix(word, "client-id="))
            edit.entity.client = name();
        else if (take_prefix(word, "producer-byte-rate="))
            is_valid = (edit.producer_byte_rate = to_number(word)).has_value();
        else if (take_prefix(word, "consumer-byte-rate="))
            is_valid = (edit.consumer_byte_rate = to_number(word)).has_value();
        else
            is_valid = false;
        if (!is_valid || word.empty())
            return fail(Errc::InvalidArgument,
                        "a quota takes user=NAME, client-id=NAME, producer-byte-rate=N and "
                        "consumer-byte-rate=N");
    }
    return edit;
}

std::string describe(const Acl& acl) {
    const std::string name = escaped(acl.name);
    const std::array<std::string_view, 7> words = {
        acl.user,
        acl.denies ? "deny" : "allow",
        kOperationWords[std::to_underlying(acl.operation) - kFirstValue],
        kResourceWords[std::to_underlying(acl.resource) - kFirstValue],
        acl.is_prefix ? "prefixed" : "literal",
        name,
        acl.host};
    return join_text(words, " ");
}

std::string describe(const QuotaEdit& edit) {
    std::vector<std::string> words;
    if (edit.entity.user) words.push_back("user=" + entity_word(*edit.entity.user));
    if (edit.entity.client) words.push_back("client-id=" + entity_word(*edit.entity.client));
    if (edit.producer_byte_rate)
        words.push_back("producer-byte-rate=" + std::to_string(*edit.producer_byte_rate));
    if (edit.consumer_byte_rate)
        words.push_back("consumer-byte-rate=" + std::to_string(*edit.consumer_byte_rate));
    return join_text(words, " ");
}

std::string describe(const QuotaEntity& entity, const Quota& quota) {
    return describe(QuotaEdit{entity, quota.producer_byte_rate, quota.consumer_byte_rate});
}

}  // namespace asterias::users
