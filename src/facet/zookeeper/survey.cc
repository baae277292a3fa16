#include "facet/zookeeper/survey.h"

#include "base/ascii.h"
#include "base/text.h"
#include "facet/zookeeper/tree.h"

namespace asterias::zookeeper {
namespace {

constexpr size_t kSurveyRows = 100, kShownEphemerals = 10, kShownDataBytes = 4096;

NodeRow row_of(const std::string& path, const Node& node) {
    const char* kind = node.owner          ? "ephemeral"
                       : node.is_container ? "container"
                       : node.ttl_ms       ? "ttl"
                                           : "persistent";
    return {path,
            kind,
            node.owner ? hex_of(node.owner) : "",
            hex_of(node.mzxid),
            node.mtime,
            node.version,
            node.size,
            node.children};
}

// This is the notation of zkCli.sh.
std::string text_of(const AclEntry& entry) {
    std::string text = entry.scheme.str() + ":" + entry.id.str() + ":";
    for (const auto& [permission, letter] :
         {std::pair{kCreate, 'c'}, {kDelete, 'd'}, {kRead, 'r'}, {kWrite, 'w'}, {kAdmin, 'a'}})
        if (entry.permissions & permission) text += letter;
    return without_controls(text);
}

NodeView view_node(Tree& tree, const Survey& survey) {
    NodeView view;
    const Node* node = tree.find(survey.path);
    if (!node) return view;
    view.znode = row_of(survey.path, *node);
    view.is_readable = permits(node->acl, kRead, survey.identities);
    if (!view.is_readable) return view;
    const Bytes data = tree.data_of(survey.path, *node).value_or(Bytes());
    view.data = without_controls(data.view().substr(0, kShownDataBytes), "\n");
    for (const AclEntry& entry : shown_acl(node->acl, survey.identities))
        view.acl.push_back(text_of(entry));
    const std::string prefix = prefixes_below(survey.path)[0];
    const auto page = tree.page(prefix, prefix + survey.after, kSurveyRows);
    for (const auto& [key, value] : page.items)
        view.children.push_back(row_of(path_in(key), members::decode<Node>(value).value()));
    if (page.has_more) view.next = name_of(view.children.back().path);
    return view;
}

SessionsView view_sessions(Tree& tree, const Survey& survey) {
    std::string_view after = survey.after;
    take_prefix(after, "0x");
    const auto page =
        tree.page(kv::key_of(Table::Session),
                  kv::key_of(Table::Session, to_number(after, 16).value_or(0)), kSurveyRows);
    SessionsView view;
    for (const auto& [key, value] : page.items) {
        const auto id = static_cast<int64_t>(from_big_endian(key.view()));
        const Session session = members::decode<Session>(value).value();
        SessionRow row{hex_of(id), session.address, session.node, session.timeout_ms};
        const std::string prefix = kv::key_of(Table::Ephemeral, id);
        for (const kv::Pair& owned : tree.with_prefix(prefix, kShownEphemerals)) {
            const std::string_view path = owned.key.view().substr(prefix.size());
            const Node* parent = tree.find(parent_of(path));
            if (parent && permits(parent->acl, kRead, survey.identities))
                row.ephemerals.emplace_back(path);
        }
        view.sessions.push_back(std::move(row));
    }
    if (page.has_more) view.next = view.sessions.back().id;
    return view;
}

}  // namespace

kv::Reply take_survey(Tree& tree, const Survey& survey) {
    const auto reply = [](const auto& view) {
        return kv::Reply::bulk(Bytes::copy(admin::to_json(view).text()));
    };
    if (survey.kind == Survey::Kind::Node) return reply(view_node(tree, survey));
    if (survey.kind == Survey::Kind::Sessions) return reply(view_sessions(tree, survey));
    const Head& head = tree.head;
    return reply(
        StatusView{hex_of(head.zxid), head.nodes, head.bytes, head.ephemerals, head.sessions});
}

}  // namespace asterias::zookeeper
