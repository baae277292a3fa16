#include "service/agent/member.h"

#include "base/hash.h"
#include "base/text.h"
#include "facet/names/limits.def"
#include "facet/names/path.h"
#include "facet/names/where.h"
#include "wire/members.h"

namespace asterias::agent {
namespace {

constexpr size_t kLabelValueBytesMax = names::kAttributeBytesMax;
// Tags may not have these names, because the registry stores such fields next to the tags.
constexpr std::string_view kReserved[] = {"name", "site", "state", "super-peer", "neighbours"};

struct Card {
    uint64_t life = 0;
    std::string name, site, ip;
    uint16_t port = 0;
    std::vector<std::string> tags;
    std::vector<uint32_t> keys;
    bool is_super_peer = false;
    WIRE_FIELDS(life, name, site, ip, port, tags, keys, is_super_peer)
};

Result<void> change(Labels& labels, const std::string& word) {
    const size_t sign = word.find('=');
    const std::string name = word.substr(0, sign), value = word.substr(sign + 1);
    if (sign == word.npos || !names::is_attribute_name(name) || without_controls(value) != value)
        return fail(Errc::InvalidArgument,
                    "'" + word.substr(0, 80) + "' is not NAME=VALUE, such as role=web");
    if (std::ranges::count(kReserved, name) > 0)
        return fail(Errc::InvalidArgument,
                    "the agent sets '" + name + "' itself. Use --name, --site or another word");
    if (value.size() > kLabelValueBytesMax)
        return fail(Errc::Limit, "a value has at most 191 bytes (service-attribute-bytes-max)");
    if (value.empty())
        labels.erase(name);
    else
        labels[name] = value;
    return {};
}

// Applies comma-separated changes. "a=1,b=2" is two changes, but "a=1,2" sets a to "1,2".
Result<void> change_all(Labels& labels, const std::string& word) {
    size_t begin = 0;
    for (size_t comma = word.find(','); comma != word.npos; comma = word.find(',', comma + 1)) {
        const size_t name = word.find_first_not_of(' ', comma + 1);
        const size_t sign = word.find_first_of(",=", name);
        if (sign == word.npos || word[sign] == ',') continue;
        TRY(change(labels, word.substr(begin, comma - begin)));
        begin = name;
    }
    return change(labels, word.substr(begin));
}

}  // namespace

Result<Labels> changed(Labels labels, std::span<const std::string> changes) {
    for (const std::string& word : changes)
        TRY(change_all(labels, word));
    size_t bytes = 0;
    for (const auto& [name, value] : labels)
        bytes += name.size() + value.size();
    if (labels.size() > kLabelsMax || bytes > kLabelsBytesMax)
        return fail(Errc::Limit,
                    "an agent has at most 24 tags (agent-tags-max) of together 512 bytes "
                    "(agent-tags-bytes-max), and as many attributes");
    return labels;
}

std::vector<std::string> words_of(const Labels& labels) {
    std::vector<std::string> words;
    words.reserve(labels.size());
    for (const auto& [name, value] : labels)
        words.push_back(name + "=" + value);
    return words;
}

json::Object json_of(const Labels& labels) {
    json::Object object;
    for (const auto& [name, value] : labels)
        object.add(name, value);
    return object;
}

NodeId id_of(const port::Address& address) {
    return NodeId(std::max<uint64_t>(1, stable_hash(address.describe())));
}

std::string_view name_of(Member::State state) {
    constexpr std::string_view kStates[] = {"alive", "suspect", "dead", "left"};
    return kStates[static_cast<size_t>(state)];
}

json::Object json_of(const Member& member) {
    return json::Object()
        .add("name", member.name)
        .add("address", member.address.describe())
        .add("state", name_of(member.state))
        .add("site", member.site)
        .add("super_peer", member.is_super_peer)
        .add("tags", json_of(member.tags));
}

Bytes card_of(const Member& member) {
    const names::Ip ip = names::Ip::parse(member.address.host).value_or(names::Ip{});
    return members::encode(Card{member.life, member.name, member.site, std::string(ip.raw()),
                                member.address.port, words_of(member.tags), member.keys,
                                member.is_super_peer});
}

Result<Member> member_of(const Bytes& bytes) {
    const auto card = members::decode<Card>(bytes);
    if (!card || (card->ip.size() != 4 && card->ip.size() != 16) ||
        card->keys.size() > kSharedKeysMax)
        return fail(Errc::Corrupt, "the card of a member is damaged");
    if (card->name.empty() || card->name.size() > names::kLabelBytesMax ||
        without_controls(card->name) != card->name)
        return fail(Errc::InvalidArgument, "--name takes a text of 1 to 63 bytes");
    if (!names::is_label(card->site))
        return fail(Errc::InvalidArgument,
                    "--site takes up to 63 lower-case letters, digits and hyphens, such as eu-1");
    const names::Ip ip = names::Ip::of(card->ip);
    if (!ip.is_unicast())
        return fail(Errc::InvalidArgument,
                    "other agents cannot reach this one at " + ip.text() +
                        ". Give an address of this machine to --bind or --advertise");
    const port::Address address{ip.text(), card->port};
    Labels tags = TRY(changed({}, card->tags));
    return Member{id_of(address), card->life,      card->name, card->site,
                  address,        std::move(tags), card->keys, card->is_super_peer};
}

}  // namespace asterias::agent
