// A store that is reached through a running rclone. Each file passes through a temporary file,
// because rclone uploads a file of known size with a single request.
#include <atomic>

#include "tool/store/backup_store.h"
#include "tool/store/rclone_server.h"
#include "tool/store/remote.h"
#include "wire/json/json.h"

namespace asterias::app {
namespace {

// With this option, rclone sends no HEAD before it reads or deletes an object of S3.
constexpr const char* kNoLookUp = "no_head_object";
constexpr int kHardDeletes = 16;  // further versions of a file are hidden

// Reads the reply {"list": [{…}, …]} one entry at a time, so that it may have any length.
class ListReader {
public:
    void take(std::string_view piece) {
        for (const char c : piece) {
            if (!in_string_ && c == '{') ++depth_;
            if (depth_ > 1) entry_ += c;
            if (!in_string_ && c == '}' && --depth_ == 1) end_entry();
            if (c == '"' && !is_escaped_) in_string_ = !in_string_;
            is_escaped_ = in_string_ && c == '\\' && !is_escaped_;
        }
    }
    Store::Sizes sizes() && { return std::move(sizes_); }

private:
    void end_entry() {
        const json::Value entry = json::parse_or_null(std::exchange(entry_, {}));
        sizes_[entry.string("Path")] = entry.boolean("IsDir") ? 0 : entry.number("Size");
    }

    Store::Sizes sizes_;
    std::string entry_;
    int depth_ = 0;
    bool in_string_ = false, is_escaped_ = false;
};

class ServedStore final : public Store {
public:
    ServedStore(ServedRemote remote, Duration timeout)
        : remote_(std::move(remote)), timeout_(timeout) {}

    Result<Sizes> list(const std::string& folder) override {
        auto listed = entries(folder, true);
        if (listed || listed.error().code != Errc::NotFound) return listed;
        if (!TRY(has_folder(folder))) return Sizes();
        return fail(Errc::Io, listed.error().context);
    }

    Result<Bytes> get(const std::string& name) override { return download({remote_.path, name}); }

    // Only the usual request tells a missing file from other errors, so it has the last word.
    Result<bool> has_content(const std::string& name, const Bytes& content) override {
        if (remote_.is_s3) {
            const auto stored = download({path_with(kNoLookUp), name});
            if (stored && *stored == content) return true;
            if (!stored && stored.error().code == Errc::Timeout)
                return std::unexpected(stored.error());
        }
        return Store::has_content(name, content);
    }

    Result<> put(const std::string& name, const Bytes& content) override {
        return upload(name, content, false);
    }

    Result<> publish(const std::string& name, const Bytes& content) override {
        return upload(name, content, true);
    }

    // One call for several names would take a filter, and would delete all files without it.
    Result<> remove(const Names& names) override {
        const std::string root = remote_.is_s3 ? path_with(kNoLookUp) : remote_.path;
        bool is_hard = remote_.needs_hard_delete;
        for (const std::string& name : names) {
            Result<> removed;
            // A repeated upload has left several versions, and each call deletes the newest one.
            for (int i = 0; is_hard && removed && i < kHardDeletes; ++i)
                removed = delete_file({path_with("hard_delete"), name});
            const bool is_refused = !removed && may_only_hide(removed.error());
            is_hard &= !is_refused;
            if (removed || is_refused) removed = delete_file({root, name});
            // Some servers of S3 answer 404 if the file is gone, which only a look-up shows.
            if (!removed && remote_.is_s3) removed = delete_file({remote_.path, name});
            if (!removed && removed.error().code != Errc::NotFound) return removed;
        }
        return {};
    }

    void cancel() override {
        const std::lock_guard lock(mutex_);
        is_cancelled_ = true;
        if (server_) server_->end();
    }

private:
    struct RemotePath {
        std::string root, name;
    };

    std::string path_with(const std::string& option) const {
        return std::string(remote_.path).insert(remote_.path.find(':'), "," + option + "=true");
    }

    Result<std::shared_ptr<RcloneServer>> running() {
        const std::lock_guard starting(starting_);
        std::unique_lock lock(mutex_);
        if (!is_cancelled_ && !(server_ && server_->keep(timeout_))) {
            lock.unlock();
            auto started = TRY(RcloneServer::start(remote_.variables));
            lock.lock();
            server_.swap(started);
            if (is_cancelled_) server_->end();
            lock.unlock();  // the earlier server may take a moment to end
            started.reset();
            lock.lock();
        }
        if (is_cancelled_) return fail(Errc::Closed, "the store is closed");
        return server_;
    }

    Result<> copy(RcloneServer& server, const RemotePath& from, const RemotePath& to,
                  bool keeps) const {
        auto settings = json::Object().add(keeps ? "IgnoreExisting" : "NoCheckDest", true);
        // To name a partial file, a newer rclone would make another request to the store.
        if (to.root == server.scratch().path()) settings.add("Inplace", true);
        return server.call("copyfile",
                           json::Object()
                               .add("srcFs", from.root)
                               .add("srcRemote", from.name)
                               .add("dstFs", to.root)
                               .add("dstRemote", to.name)
                               .add("_config", settings),
                           timeout_);
    }

    Result<Bytes> download(const RemotePath& from) {
        const auto server = TRY(running());
        const std::string local = std::to_string(++transfers_);
        const auto copied = copy(*server, from, {server->scratch().path(), local}, false);
        auto content = copied ? directory_store(server->scratch().path(), false)->get(local)
                              : std::unexpected(copied.error());
        server->scratch().erase(local);
        return content;
    }

    Result<> delete_file(const RemotePath& file) {
        const auto server = TRY(running());
        return server->call("deletefile",
                            json::Object().add("fs", file.root).add("remote", file.name), timeout_);
    }

    Result<> upload(const std::string& name, const Bytes& content, bool keeps) {
        const auto server = TRY(running());
        const std::string local = std::to_string(++transfers_);
        auto done = directory_store(server->scratch().path(), false)->put(local, content);
        if (done)
            done = copy(*server, {server->scratch().path(), local}, {remote_.path, name}, keeps);
        server->scratch().erase(local);
        if (!done && done.error().code == Errc::NotFound) done.error().code = Errc::Io;
        return done;
    }

    // Lists all files below a folder, or else the folders in it.
    Result<Sizes> entries(const std::string& folder, bool of_files) {
        const auto server = TRY(running());
        const auto options = json::Object()
                                 .add(of_files ? "filesOnly" : "dirsOnly", true)
                                 .add("recurse", of_files)
                                 .add("noModTime", true)
                                 .add("noMimeType", true);
        ListReader reader;
        TRY(server->call("list",
                         json::Object()
                             .add("fs", remote_.path)
                             .add("remote", folder)
                             .add("opt", options)
                             .add("_config", json::Object().add("UseListR", true)),
                         timeout_, [&reader](std::string_view piece) { reader.take(piece); }));
        return std::move(reader).sizes();
    }

    // rclone reports any 404 as a missing folder, so only a listing of the parent is believed.
    Result<bool> has_folder(const std::string& folder) {
        const size_t slash = folder.rfind('/');
        const std::string parent = slash == std::string::npos ? "" : folder.substr(0, slash);
        const auto listed = entries(parent, false);
        if (listed) return listed->contains(folder);
        if (listed.error().code != Errc::NotFound) return std::unexpected(listed.error());
        if (!parent.empty() && !TRY(has_folder(parent))) return false;
        return fail(Errc::Io, listed.error().context);
    }

    const ServedRemote remote_;
    const Duration timeout_;
    std::atomic<uint64_t> transfers_ = 0;
    std::mutex starting_, mutex_;  // cancel() does not wait for a start
    std::shared_ptr<RcloneServer> server_;
    bool is_cancelled_ = false;
};

}  // namespace

std::unique_ptr<Store> served_store(ServedRemote remote, Duration timeout) {
    return std::make_unique<ServedStore>(std::move(remote), timeout);
}

}  // namespace asterias::app
