// facet/zookeeper/tree.h: the znodes, during one command. README.md draws the records.
// 1. Changes collect in memory, so a batch writes each znode once, however often it changes.
// 2. The changes since begin() have one zxid, and roll_back() takes all of them back.
// 3. The other records of a znode follow from its difference to the stored one.
// Threading: it lives for one evaluation.
#pragma once

#include <functional>

#include "core/collection/facet_store.h"
#include "facet/zookeeper/calls.h"
#include "facet/zookeeper/head.h"

namespace asterias::zookeeper {

enum class Table : char {
    Change = 'c',
    Data = 'd',
    Ephemeral = 'e',
    Gaps = 'g',
    Sweep = 'h',
    Node = 'n',
    Session = 's'
};

struct Node {
    int64_t czxid = 0, mzxid = 0, pzxid = 0, ctime = 0, mtime = 0;
    uint32_t version = 0, aversion = 0, children = 0, size = 0;
    uint32_t created = 0;  // the children that it has ever had, and so the next sequence number
    int64_t owner = 0, ttl_ms = 0;
    bool is_container = false, is_null = false, has_timer = false;
    int64_t origin = 0;  // names the source of an import, until a client changes the znode
    Bytes acl{};
    Bytes data{};   // empty if the data has a record of its own
    Bytes names{};  // the children as /a/b/, or empty if that was too long at some time
    WIRE_FIELDS(czxid, mzxid, pzxid, ctime, mtime, version, aversion, children, size, created,
                owner, ttl_ms, is_container, is_null, has_timer, origin, acl, data, names)

    Stat stat() const;
    // Whether a timer deletes it, unless it changes first.
    bool is_lapsing() const {
        return children == 0 && (ttl_ms > 0 || (is_container && created > 0));
    }
};

// The argument of Call::Load, for the restore of an application. Parents come before their
// children. The znodes get new zxids, and one that exists stays as it is.
struct SavedZnodes {
    struct Znode {
        std::string path{};
        Node node{};  // with all its data
        WIRE_FIELDS(path, node)
    };
    std::vector<Znode> all{};
    WIRE_FIELDS(all)
};

struct Session {
    int64_t attachment = 0;  // or 0 if it has ended, and may still have ephemeral znodes
    Bytes password{};
    int32_t timeout_ms = 0;
    uint64_t node = 0;
    std::string address{};
    WIRE_FIELDS(attachment, password, timeout_ms, node, address)
};

// The znodes that every tree has.
inline constexpr std::string_view kFixedPaths[] = {"/", "/zookeeper", "/zookeeper/config",
                                                   "/zookeeper/quota"};

// The keys of the children of a znode begin with the first prefix, and those of all deeper
// descendants with the second. Each key sorts behind that of its parent.
std::array<std::string, 2> prefixes_below(std::string_view path);
std::string node_key(std::string_view path);
std::string path_in(const Bytes& node_key);

class Tree : public kv::FacetStore {
public:
    explicit Tree(kv::Run& run);
    void finish();

    using FacetStore::exists;
    int64_t now_ms() const { return run().context.now_ms; }
    // An upper bound of the bytes that the command has written so far.
    size_t work() const { return work_; }

    void begin();
    // Returns the zxid of the changes since begin().
    int64_t stamp() { return head.zxid = next_zxid(before_.zxid); }
    void roll_back();

    // Returns null if there is no such znode. The pointer lasts until the znode is erased.
    const Node* find(std::string_view path);
    std::optional<Bytes> data_of(std::string_view path, const Node& node);
    // Requires: the znode exists.
    Node& edit(std::string_view path);
    void set_data(Node& node, const std::optional<Bytes>& data);
    // Requires: the path is valid and free, and its parent exists.
    Node& insert(std::string_view path, Node node);
    // Requires: the znode exists, has no children, and is not one of kFixedPaths.
    void erase(std::string_view path);
    void announce(EventType type, std::string_view path, const Bytes& acl);
    // Stores the announced events, which raises Head::logged. finish() does so too.
    void write_events();

    // A visitor returns false to end the visit. No roll_back() may follow these two.
    void visit(std::string_view prefix, std::string_view from, size_t most,
               const std::function<bool(const kv::Pair&)>& visitor);
    void visit_children(std::string_view path, const Node& node,
                        const std::function<bool(std::string_view name)>& visitor);

    // Returns nothing if the session has ended.
    std::optional<Session> live_session(int64_t id);
    void end_session(int64_t id);
    // No client can use the session any more, but its ephemeral znodes last until its lease ends.
    void revoke_session(int64_t id);

    Head head;

private:
    struct Entry {
        std::optional<Node> node{};
        bool is_dirty = false;
        // These describe the stored records.
        bool is_stored = false, is_data_apart = false, has_timer = false;
        int64_t owner = 0;

        void note_stored();
    };

    void plant();
    Entry& load(std::string_view path);
    std::optional<Node>& change(std::string_view path);
    Node& edit_parent(std::string_view path);
    void write_back();
    void write_node(std::string_view path, Entry& entry);

    std::map<std::string, Entry, std::less<>> entries_;
    std::vector<std::string_view> dirty_;  // keys of entries_
    std::vector<Event> events_;
    size_t work_ = 0;
    // What roll_back() returns to.
    Head before_;
    size_t events_before_ = 0;
    std::vector<std::pair<Entry*, std::optional<Node>>> undo_;
};

kv::Reply load_znodes(Tree& tree, const SavedZnodes& saved);

}  // namespace asterias::zookeeper
