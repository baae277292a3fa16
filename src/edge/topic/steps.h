// edge/topic/steps.h: the base class of the TOPIC.* commands that need several store requests. Each
// command first reads its topic from the leader of the topic list. Threading: one shard.
#pragma once

#include "edge/shared/client.h"
#include "edge/topic/topics.h"
#include "facet/topic_commands/requests.h"

namespace asterias::edge {

class TopicSteps : public Steps {
public:
    TopicSteps(Client& client, topic_commands::Request request, size_t bytes);
    ~TopicSteps() override;

    bool take(kv::Reply&, const execute::Listing*) override { return true; }

protected:
    using Cursor = topic_commands::Cursor;
    using Positions = std::map<int32_t, topic::Position>;  // by partition

    // Returns a callback that passes a value to `next`, or ends the command on an error. The
    // callback does nothing if the client has disconnected.
    template <typename Next>
    auto then(Next next) {
        return [self = anchor_.weak(), go_on = std::move(next)](auto result) mutable {
            TopicSteps* steps = self.get();
            if (!steps || steps->client_.ended) return;
            result ? go_on(std::move(*result)) : steps->refuse(result.error().context);
        };
    }
    // finish() and refuse() may destroy this object.
    void finish(kv::Reply reply) { client_.on_outcome(tag, {std::move(reply)}); }
    void refuse(std::string_view error) { finish(error_of(error)); }

    // Sets topic_. A topic that was deleted and recreated since the last call counts as missing.
    void find_topic(std::function<void()> next);
    // Reads the positions of the requested partition, or of all partitions, and locates `place`.
    void look(const topic_commands::TopicPosition& place, std::function<void(Positions)> next);
    // Reads the offsets that each of the groups has committed for topic_.
    void read_offsets(const std::vector<std::string>& groups,
                      std::function<void(std::vector<Cursor>)> next);
    // Returns an error if the offset lies outside the partition.
    Result<> check_offset(int32_t partition, int64_t offset, const topic::Position& at) const;

    Client& client_;
    Topics& topics_;
    const topic_commands::Request request_;
    TopicPtr topic_;

private:
    Gateway& gateway_;
    const size_t bytes_;  // charged to CommandBudget
    Anchor<TopicSteps> anchor_{*this};
};

// These functions are defined in read.cc, commands.cc and commands.cc, respectively.
std::unique_ptr<Steps> read_topic(Client& client, topic_commands::Request request, size_t bytes);
std::unique_ptr<Steps> survey_topics(Client& client, topic_commands::Request request, size_t bytes);
std::unique_ptr<Steps> change_topic(Client& client, topic_commands::Request request, size_t bytes);

}  // namespace asterias::edge
