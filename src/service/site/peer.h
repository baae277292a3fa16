// service/site/peer.h: the other site, as this node asks it. For a standby, it is also the source
// of the stream. Threading: shard 0.
#pragma once

#include <memory>

#include "core/site/messages.h"
#include "service/cluster/access.h"
#include "service/site/link.h"
#include "service/stream/source.h"

namespace asterias::site {

class Peer final : public stream::Source {
public:
    // `access` outlives this object.
    explicit Peer(node::ClusterAccess& access) : access_(access) {}

    void set_link(std::unique_ptr<Link> link) { link_ = std::move(link); }
    void interrupt();
    void close();

    // Errors of all calls: those of Link::call(); Corrupt and Unsupported for the reply.
    port::Task<Result<Role>> look();
    port::Task<Result<Greeting>> greet(Greeting own);
    port::Task<Result<Founding>> founding();
    port::Task<Result<Fitness>> fitness();

    port::Task<Result<stream::Run>> entries(GroupId group, LogIndex after, size_t bytes) override;
    port::Task<Result<stream::Slice>> slice(GroupId group, stream::KeyRange range,
                                            LogIndex at_least) override;
    port::Task<Result<std::vector<stream::Moment>>> moments(uint64_t after) override;
    void release(stream::Reader reader, const std::vector<stream::Position>& positions) override;

private:
    template <typename Reply>
    port::Task<Result<Reply>> ask(Question question, Bytes body);
    port::Task<Result<Bytes>> send(Question question, Bytes body);
    port::Task<> send_release(StreamCall call);

    node::ClusterAccess& access_;
    std::unique_ptr<Link> link_;
    bool is_releasing_ = false;
};

// Answers one of the four calls of a Peer from `source`, which outlives the task.
port::Task<Result<Bytes>> answer_from(stream::Source& source, Question question, Bytes body);

// Asks the primary of a token for what a new standby needs. The token is not spent by that. `link`
// outlives the task.
port::Task<Result<Founding>> ask_for_founding(Link& link, Token token);

}  // namespace asterias::site
