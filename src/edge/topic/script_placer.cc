#include "edge/topic/script_placer.h"

#include <set>

#include "edge/shared/gateway.h"
#include "edge/shared/users/permits.h"

namespace asterias::edge {
namespace {

constexpr std::string_view kScriptWithoutClient =
    "TRYAGAIN nothing was done: the connection that sent the script is closed";

bool calls_topic(const execute::PlacedCall& call) {
    return !call.words.empty() && topic_commands::has_words(call.command);
}

// The script has checked the rules of its user, but only a gateway has the ACLs.
Result<> check_acls(const Client& client, const execute::PlacedCall& call) {
    if (!client.user.acls) return {};
    resp::Request words;
    for (const Bytes& word : call.words)
        words.push_back(word);
    const auto* spec = std::get<const resp::CommandSpec*>(resp::resolve_command(words));
    if (auto error = check_rules(client, *spec, words))
        return fail(Errc::InvalidArgument, std::move(*error));
    return {};
}

class TopicPlacer final : public execute::Placer {
public:
    TopicPlacer(Gateway& gateway, TopicRoutes& routes, uint64_t client, kv::ClientRequest identity)
        : gateway_(gateway.anchor.weak()),
          routes_(routes),
          client_(client),
          identity_(std::move(identity)) {}

private:
    using Found = std::map<std::string, TopicPtr>;  // null for a topic that does not exist
    struct Made {
        kv::Command words, call;
        std::string topic;
        std::optional<int32_t> partition;
    };

    std::optional<TopicPtr> topic_for(const topic_commands::Request& asked) const {
        if (const auto found = found_->find(asked.name); found != found_->end())
            return found->second;
        TopicPtr cached = gateway_.get() ? routes_.cached_for(asked) : nullptr;
        return cached ? std::optional(std::move(cached)) : std::nullopt;
    }

    bool knows(std::span<const execute::PlacedCall> calls) const override {
        return std::ranges::all_of(calls, [this](const execute::PlacedCall& call) {
            if (!calls_topic(call)) return true;
            return topic_for(topic_commands::request_in(call.command)).has_value();
        });
    }

    void look_up(std::span<const execute::PlacedCall> calls,
                 std::function<void(const std::string&)> done) override {
        if (!gateway_.get()) return done(std::string(execute::kClusterDown));
        std::set<std::string> unique;
        for (const execute::PlacedCall& call : calls)
            if (calls_topic(call)) unique.insert(topic_commands::request_in(call.command).name);
        const std::vector<std::string> names(unique.begin(), unique.end());
        topics_of(*gateway_.get())
            .look_up(names, [names, found = found_, done](const auto& topics) {
                if (!topics) return done(topics.error().context);
                for (size_t i = 0; i < names.size(); ++i)
                    (*found)[names[i]] = (*topics)[i];
                done({});
            });
    }

    Result<> place(std::span<execute::PlacedCall> calls) override {
        const Client* client = gateway_.get() ? gateway_.get()->find(client_) : nullptr;
        for (size_t i = 0; i < calls.size(); ++i) {
            execute::PlacedCall& call = calls[i];
            if (!calls_topic(call)) continue;
            if (!client) return fail(Errc::Unavailable, std::string(kScriptWithoutClient));
            TRY(check_acls(*client, call));
            Made& made = made_[i];
            if (made.words != call.command) TRY(make(call.command, made));
            call.pieces = {made.call};
            call.shape = [partition = made.partition](kv::Reply& reply) {
                shape_topic_reply(reply, partition);
            };
        }
        return {};
    }

    // A record without a key keeps the partition of the call that it replaces, whose group is
    // locked.
    Result<> make(const kv::Command& words, Made& made) {
        topic_commands::Request asked = topic_commands::request_in(words);
        const std::optional<TopicPtr> topic = topic_for(asked);
        if (!topic) return fail(Errc::Unavailable, std::string(execute::kTryAgain));
        const bool is_free =
            asked.command == resp::CommandId::TopicAppend && !asked.partition && !asked.record.key;
        if (is_free && made.topic == asked.name) asked.partition = made.partition;
        kv::Command call = TRY(routes_.call_of(asked, *topic, identity_));
        made = {words, std::move(call), asked.name, asked.partition};
        return {};
    }

    Weak<Gateway> gateway_;
    TopicRoutes& routes_;
    const uint64_t client_;
    const kv::ClientRequest identity_;
    std::shared_ptr<Found> found_ = std::make_shared<Found>();
    std::map<size_t, Made> made_;  // by the index of the call
};

}  // namespace

std::unique_ptr<execute::Placer> make_topic_placer(Gateway& gateway, TopicRoutes& routes,
                                                   uint64_t client, kv::ClientRequest identity) {
    return std::make_unique<TopicPlacer>(gateway, routes, client, std::move(identity));
}

}  // namespace asterias::edge
