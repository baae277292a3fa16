// service/sharing/transfer.h: one local path that an agent fetches or shares.
//
//   1. A download goes into a partial file beside the path. The path gets the file only when it is
//      whole, on the disk, and read back.
//   2. The partial file is all that a download stores. The next attempt checks its pieces.
//   3. A shared file stays where it is, and is open only while a neighbour is linked.
// Threading: one shard. The object outlives run().
#pragma once

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <variant>

#include "base/ascii.h"
#include "base/backoff.h"
#include "base/hash.h"
#include "core/swarm/exchange.h"
#include "port/disk.h"
#include "port/sync.h"
#include "service/agent/part.h"
#include "service/sharing/dht.h"
#include "wire/json/writer.h"

namespace asterias::sharing {

// The peers of one shared file: the providers that a download may try, the fetch of the manifest,
// and the links that carry the pieces.

// A stream that carries the messages of core/swarm. Threading: one shard.
class Link final : agent::StreamHandler {
public:
    class Owner {
    public:
        // It may destroy the link.
        virtual void on_message(Link& link, const swarm::Message& message) = 0;
        // The link has ended or is of no use. The owner destroys it.
        virtual void on_lost(Link& link) = 0;

    protected:
        ~Owner() = default;
    };

    Link(NodeId member, std::unique_ptr<agent::Stream> stream, Owner& owner)
        : member_(member), stream_(std::move(stream)), owner_(&owner) {
        stream_->start(*this);
    }
    Link(const Link&) = delete;

    NodeId member() const { return member_; }
    void hand_to(Owner& owner) { owner_ = &owner; }
    void send(const swarm::Message& message) { stream_->send(swarm::encode(message).view()); }
    size_t unsent() const { return stream_->unsent(); }

private:
    void on_frame(Bytes frame) override {
        const auto message = swarm::decode(frame);
        message ? owner_->on_message(*this, *message) : owner_->on_lost(*this);
    }
    void on_closed(const Error&) override { owner_->on_lost(*this); }

    NodeId member_;
    std::unique_ptr<agent::Stream> stream_;
    Owner* owner_;
};

// What all transfers of an agent share.

// Whether a file that is there may be written: no link, and not planted by another user.
using IsOwnFile = bool (*)(const std::string& path);

struct Context {
    agent::Host& host;
    Dht& dht;
    swarm::Hash hash;
    IsOwnFile is_own_file;
    Prng prng;
    Counter &sent_bytes, &received_bytes, &wrong_pieces;

    Instant now() const { return host.shard().clock().now(); }
    port::Disk& disk() const { return host.shard().disk(); }
    // The hash in hexadecimal digits. That of a manifest is the id of its file.
    std::string digits_of(std::string_view bytes) const { return to_hex(hash(bytes)); }
};

inline uint64_t position_of(std::string_view id) { return stable_hash(id); }

// The peers that a download may try next. When no peer is left, more are looked up in the DHT, with
// backoff. Threading: one shard.
class Providers {
public:
    Providers(Context& context, std::string_view id)
        : context_(context), position_(position_of(id)) {}

    void add(const peer::Members& members) { found_->add(members); }
    // Removes and returns a random live peer. Only another look-up or add() brings the peer back.
    std::optional<NodeId> next();
    // Whether the first look-up has ended and every peer that it found was tried.
    bool has_tried_all() const { return has_tried_all_; }

private:
    struct Found {
        peer::Members members;
        bool is_looking = false, has_looked = false;
        void add(const peer::Members& more);
    };

    Context& context_;
    uint64_t position_;
    std::shared_ptr<Found> found_ = std::make_shared<Found>();  // a look-up may outlive this object
    Instant look_due_{};
    Backoff backoff_{milliseconds(250), seconds(4)};
    bool has_tried_all_ = false;
};

// Asks one provider after another for the manifest that has a given id. Threading: one shard.
class ManifestFetch final : Link::Owner {
public:
    // `changed` is notified when an attempt ends.
    ManifestFetch(Context& context, std::string id, Providers& providers, port::Signal& changed)
        : context_(context), id_(std::move(id)), providers_(providers), changed_(changed) {}

    // Called on each tick and each change.
    void poll();
    bool is_asking() const { return link_.has_value(); }
    const std::optional<swarm::Manifest>& manifest() const { return manifest_; }

private:
    void ask();
    void on_message(Link& link, const swarm::Message& message) override;
    void on_lost(Link& link) override;

    Context& context_;
    std::string id_;
    Providers& providers_;
    port::Signal& changed_;
    std::optional<Link> link_;
    Instant deadline_{};
    BytesBuilder bytes_;
    std::optional<swarm::Manifest> manifest_;
};

// The links of one file. It carries the messages of the exchange, dials providers while pieces are
// missing, and queues the work for the disk. Threading: one shard.
class Mesh final : Link::Owner {
public:
    using Job = std::variant<swarm::Work::Read, swarm::Piece>;

    // `has_jobs` is notified when take_job() has one.
    Mesh(Context& context, std::string id, swarm::Exchange& exchange, Providers providers,
         port::Signal& has_jobs);

    // The other member has sent Join.
    void accept(std::unique_ptr<Link> link);
    void drop(NodeId member);
    void tick();
    // Called after each call of the exchange.
    void flush();
    std::optional<Job> take_job();
    size_t size() const { return links_.size(); }

private:
    struct Entry {
        std::unique_ptr<Link> link;
        bool is_dialed;
    };

    void dial_up_to(size_t links);
    void count();
    void on_message(Link& link, const swarm::Message& message) override;
    void on_lost(Link& link) override { drop(link.member()); }

    Context& context_;
    std::string id_;
    swarm::Exchange& exchange_;
    Providers providers_;
    port::Signal& has_jobs_;
    std::map<NodeId, Entry> links_;
    std::deque<Job> jobs_;
    uint32_t starved_ticks_ = 0;
    swarm::Totals counted_;
};

struct Order {
    std::string path;
    std::string id{};                // to be fetched, or empty to share what the path has
    uint64_t rate = 0;               // bytes a second in each direction, or 0 for no limit
    std::optional<Duration> wait{};  // for a provider
    bool replaces = false;
    bool is_origin = false;
    std::optional<swarm::Manifest> manifest{};  // if it is known already
    std::string twin{};                         // a local path that has this file
};

class Transfer {
public:
    enum class State : uint8_t { Checking, Searching, Fetching, Sharing, Failed };

    // run() calls `on_change` when holding() has changed, but not after stop().
    Transfer(Context& context, Order order, std::function<void()> on_change);

    port::Task<> run();
    void stop();
    void tick();
    void set_rate(uint64_t rate);

    // Its id and manifest are filled in when they are known.
    const Order& order() const { return order_; }
    State state() const { return state_; }
    dht::Holding holding() const;
    // Null unless it holds something.
    Mesh* mesh() { return mesh_ ? &*mesh_ : nullptr; }
    json::Object describe() const;

private:
    port::Task<Result<>> prepare();
    port::Task<Result<swarm::Manifest>> read_manifest();
    port::Task<Result<bool>> is_there();
    port::Task<Result<>> search(Providers& providers);
    port::Task<Result<>> resume();
    port::Task<Result<>> adopt_pieces(port::File& source);
    port::Task<Result<>> serve();
    port::Task<Result<>> store(swarm::Piece piece);
    port::Task<Result<>> upload(swarm::Work::Read read);
    // Checks one more piece of the partial file, so that uploads go on. True after the last one.
    port::Task<Result<bool>> read_back();
    port::Task<Result<>> install();
    // Lets the shard do its other work. Errors: Cancelled.
    port::Task<Result<>> yield();
    Result<> unless_stopped() const;
    void make_exchange();
    void enter(State state);
    std::string folder() const;
    std::string partial_path() const;

    Context& context_;
    Order order_;
    std::function<void()> on_change_;
    port::Signal wake_;
    State state_ = State::Checking;
    bool is_stopped_ = false;
    std::optional<Error> error_;
    std::unique_ptr<port::File> file_;
    std::optional<swarm::Exchange> exchange_;
    std::optional<Mesh> mesh_;
    uint64_t size_ = 0, checked_ = 0, writes_ = 0;
    uint32_t read_back_ = 0;  // pieces
    Instant had_source_{};
};

}  // namespace asterias::sharing
