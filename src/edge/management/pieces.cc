#include "edge/management/pieces.h"

#include "base/hash.h"
#include "facet/definitions/export.h"

namespace asterias::edge_management {
namespace {

constexpr size_t kPieceBytes = 128 * 1024;
constexpr const char* kListsInOrder[] = {"vhosts",   "parameters",       "operator_policies",
                                         "policies", "exchanges",        "queues",
                                         "bindings", "global_parameters"};

std::unexpected<Failure> unreadable(const Error& error) {
    return bad_request("the definitions cannot be read: " + error.context);
}

using Piece = std::map<std::string, json::Array>;  // by the name of the list

// A user and its permissions become one command, so the user's name chooses their piece.
port::Task<> cut_accounts(Visit& visit, const definitions::Export& all,
                          std::vector<Piece>& pieces) {
    const size_t first = pieces.size(), count = visit.request.body.size() / kPieceBytes;
    pieces.resize(first + count);
    for (const std::string list : {"users", "permissions", "topic_permissions"}) {
        const std::vector<Bytes> texts = all.texts_of(list);
        for (const Bytes& text : texts) {
            const std::string user =
                json::parse_or_null(text.view()).string(list == "users" ? "name" : "user");
            pieces[first + stable_hash(user) % count][list].add(json::Raw{text.view()});
            if (visit.is_tired()) co_await visit.rest();
        }
    }
}

// Requires: the body has more than kPieceBytes.
Job<std::vector<Bytes>> cut_into_files(Visit& visit) {
    const auto all = definitions::Export::of(visit.request.body);
    if (!all) co_return unreadable(all.error());
    std::vector<Piece> pieces;
    for (const char* list : kListsInOrder) {
        const std::vector<Bytes> texts = all->texts_of(list);
        for (size_t bytes = kPieceBytes; const Bytes& text : texts) {
            if (bytes >= kPieceBytes) {
                pieces.emplace_back();
                bytes = 0;
            }
            bytes += text.size();
            pieces.back()[list].add(json::Raw{text.view()});
            if (visit.is_tired()) co_await visit.rest();
        }
    }
    co_await cut_accounts(visit, *all, pieces);
    std::erase_if(pieces, [](const Piece& piece) { return piece.empty(); });
    if (pieces.empty()) co_return std::vector{visit.request.body};
    std::vector<Bytes> files;
    for (Piece& piece : pieces) {
        json::Object file;
        for (const std::string_view member : {"original_vhost_name", "product_name"})
            file.add(member, all->outline().string(member));
        piece.try_emplace("users");  // a file needs one of the usual lists
        for (const auto& [list, entries] : std::exchange(piece, {}))
            file.add(list, entries);
        files.push_back(Bytes::copy(file.text()));
        if (visit.is_tired()) co_await visit.rest();
    }
    co_return files;
}

}  // namespace

Job<std::vector<definitions::Entry>> read_definitions(Visit& visit) {
    definitions::Choice choice{visit.vhost.value_or(""), std::string(visit.user().shown_name())};
    std::vector<Bytes> files{visit.request.body};
    if (visit.request.body.size() > kPieceBytes) files = CO_TRY(co_await cut_into_files(visit));
    std::vector<definitions::Entry> all;
    for (const Bytes& file : files) {
        auto entries = definitions::read(file, choice);
        if (!entries) co_return unreadable(entries.error());
        for (const definitions::Entry& entry : *entries)
            if (entry.kind == definitions::kMetadataKind && entry.is_quorum)
                choice.quorum_vhosts.insert(entry.name);
        std::ranges::move(*entries, std::back_inserter(all));
        if (visit.is_tired()) co_await visit.rest();
    }
    co_return all;
}

}  // namespace asterias::edge_management
