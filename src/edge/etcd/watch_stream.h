// edge/etcd/watch_stream.h: the watches of one Watch call, with their requests and responses. A
// progress request is answered once every watch of the stream has reached the revision that the
// store had when the request arrived. Threading: one shard.
#pragma once

#include "edge/etcd/call.h"

namespace asterias::edge_etcd {

// Returns an upper bound for the size of the event in a gRPC response.
size_t bytes_of(const etcd::Event& event);

class WatchStream final : public Watcher {
public:
    explicit WatchStream(EtcdCall& call) : call_(call), all_(call.parts().watches) {}
    WatchStream(const WatchStream&) = delete;
    ~WatchStream() override;

    void take(const etcd::WatchRequest& request);
    void on_room();
    void review_rights();
    bool has_lost_all() const { return has_lost_one_ && watches_.empty(); }

    // Watches calls the following methods. Of these, only end_compacted() removes a watch.
    // Returns false, and sends nothing, if the client has too much unread output.
    bool send_events(const Watch& watch, std::span<const etcd::Change* const> changes,
                     int64_t revision) override;
    // The next five serve a revision that is read in parts. begin_gathering() returns false if the
    // client has too much unread output, and gather() if the events have become too long to send.
    bool begin_gathering(const Watch& watch) override;
    bool is_gathering(const Watch& watch) const override { return long_.contains(watch.id); }
    bool lacks_room(const Watch& watch) const override;
    bool gather(const Watch& watch, std::span<const etcd::Change* const> changes) override;
    void send_gathered(const Watch& watch, int64_t revision) override;
    void send_progress(const Watch& watch, int64_t revision) override;
    void end_compacted(Watch& watch, int64_t compacted, std::string_view reason) override;
    void on_no_leader() override;
    // Answers a pending progress request. Returns false if a watch is still behind.
    bool try_progress();

private:
    // Each piece has the events of one fragment, in the client's encoding.
    struct LongRevision {
        explicit LongRevision(Buffers& buffers) : memory(buffers) {}

        Gathered memory;
        std::vector<Bytes> pieces;
        size_t events = 0;
        int64_t last_revision = 0;
    };

    size_t fragment_bytes_max() const { return call_.parts().options.request_bytes_max; }
    void send_pieces(etcd::WatchResponse frame, std::span<const Bytes> pieces);
    void create(const etcd::WatchCreateRequest& request, int64_t revision);
    std::string_view obstacle(const Watch& watch, int64_t wanted_id) const;
    void cancel(int64_t id);
    void erase(Watch& watch);
    void send(int64_t revision, const etcd::WatchResponse& response);

    EtcdCall& call_;
    Watches& all_;
    std::map<int64_t, Watch> watches_;
    std::map<int64_t, LongRevision> long_;  // by the IDs of their watches
    std::vector<int64_t> blocked_;
    bool has_lost_one_ = false;  // end_compacted() has cancelled a watch
    int64_t next_id_ = 0;
    int64_t told_ = 0;  // the highest revision sent in an event or a progress notification
    std::optional<int64_t> progress_wanted_;
    edge::Anchor<WatchStream> anchor_{*this};
};

}  // namespace asterias::edge_etcd
