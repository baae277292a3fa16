#include "facet/consumer/epochs/mixed.h"

#include "facet/consumer/epochs/embedded.h"

namespace asterias::consumer::epochs {
namespace {

void copy_details(const Member& from, Consumer& to) {
    to.client = from.client;
    to.host = from.host;
    to.session_ms = from.session_ms;
    to.rebalance_ms = from.rebalance_ms;
}

// With these assignors, librdkafka and Sarama put a member's earlier partitions into the user data
// of its assignment. That is only a hint for the next assignment, so it may be lost.
bool is_sticky(std::string_view protocol) {
    return protocol == "sticky" || protocol == "cooperative-sticky";
}

}  // namespace

// A cooperative member may still be giving up what it owned at its last join, so it holds that too.
Answer<std::optional<Names>> MixedGroup::upgrade(Group& group, EpochGroup& epoch_group,
                                                 const Beat& request) {
    const std::vector<Member> all = group.all_members();
    std::vector<EmbeddedSubscription> subscriptions;
    std::vector<NamedPartitions> shares;
    Names names;
    for (const Member& member : all) {
        auto subscription = read_subscription(member.protocols.front().metadata);
        auto share = read_assignment(group.share_of(member.id));
        if (group.record.protocol_type != kConsumerProtocolType || !subscription || !share ||
            (share->has_user_data && !is_sticky(group.record.protocol)))
            return refuse(Refusal::NotUpgradable);
        names.insert(names.end(), subscription->names.begin(), subscription->names.end());
        for (const auto& [name, indexes] : share->partitions)
            names.push_back(name);
        subscriptions.push_back(std::move(*subscription));
        shares.push_back(std::move(share->partitions));
    }
    make_set(names);
    const Topics topics = request.topics.value_or(Topics());
    if (!std::ranges::includes(topics, names, {}, &Topic::name)) return std::optional(names);

    const int32_t generation = group.record.generation;
    epoch_group.open(topics);
    std::vector<Consumer*> added;
    for (size_t i = 0; i < all.size(); ++i) {
        Consumer& member = *added.emplace_back(&epoch_group.add(all[i].id, all[i].instance, true));
        copy_details(all[i], member);
        member.epoch = generation;
        member.must_join = true;
        epoch_group.subscribe(member, {subscriptions[i].names});
        epoch_group.take(member, with_ids(shares[i], topics));
        member.target = member.assigned;
    }
    for (size_t i = 0; i < all.size(); ++i)
        epoch_group.take(*added[i], with_ids(subscriptions[i].owned, topics));
    return std::optional<Names>();
}

Answer<Admission> MixedGroup::join(const Join& request) {
    if (request.protocols.empty()) return refuse(Refusal::InconsistentProtocol);
    const auto subscription = read_subscription(request.protocols.front().metadata);
    if (!subscription) return refuse(Refusal::InconsistentProtocol);
    Consumer* former = epoch_group_.holder_of(request.sender.instance);
    auto admission = group_.join(request);
    if (!admission || admission->must_repeat) return admission;

    const Member classic = group_.find({request.sender.group, admission->member}).value();
    Consumer* member = epoch_group_.find(classic.id);
    if (!member) {
        member = &epoch_group_.add(classic.id, classic.instance, true);
        if (former) epoch_group_.replace(*former, *member);
    }
    copy_details(classic, *member);
    member->has_left = member->must_join = false;
    member->assignor.reset();
    epoch_group_.subscribe(*member, {subscription->names});
    epoch_group_.reconcile(*member, with_ids(subscription->owned, epoch_group_.topics()));
    // The target may be older than the subscription, and clients refuse topics that they lack.
    NamedPartitions share = TopicNames(epoch_group_.topics()).of(member->assigned);
    std::erase_if(share, [&subscription](const auto& topic) {
        return !std::ranges::binary_search(subscription->names, topic.first);
    });
    store_.put_as(group_.key(Table::Share, classic.id), Value{write_assignment(share)});
    epoch_group_.save();
    return admission;
}

Answer<Generation> MixedGroup::generation_for(const Sender& sender) {
    const auto classic = group_.find(sender);
    if (!classic) return refuse(classic.error());
    const Consumer& member = *epoch_group_.find(classic->id);
    if (member.must_join || member.has_left) return refuse(Refusal::Rebalancing);
    return Generation{.number = member.epoch, .protocol = classic->protocols.front().name};
}

Answer<Consumer*> MixedGroup::current_member(const Sender& sender) {
    const auto found = epoch_group_.identify(sender);
    if (!found) return found;
    const Consumer& member = **found;
    if (!member.is_classic) return refuse(Refusal::UnknownMember);
    if (member.has_left || sender.generation != member.epoch)
        return refuse(Refusal::IllegalGeneration);
    if (member.must_join) return refuse(Refusal::Rebalancing);
    return found;
}

Answer<Done> MixedGroup::assign(const Assign& request) {
    if (const auto member = current_member(request.sender); !member) return refuse(member.error());
    return Done{};
}

Answer<Assignment> MixedGroup::assignment_for(const Sender& sender) {
    const auto member = current_member(sender);
    if (!member) return refuse(member.error());
    return Assignment{.session_ms = (*member)->session_ms, .bytes = group_.share_of(sender.member)};
}

Answer<Done> MixedGroup::heartbeat(const Sender& sender) {
    const auto member = current_member(sender);
    if (!member) return refuse(member.error());
    if (epoch_group_.is_behind(**member)) return refuse(Refusal::Rebalancing);
    return Done{};
}

Answer<Done> MixedGroup::leave(const Sender& sender) {
    Sender named = sender;
    if (named.member.empty()) named.member = group_.holder_of(sender.instance).value_or("");
    const auto member = epoch_group_.identify(named);
    if (!member) return group_.leave(sender);
    epoch_group_.expel(**member);
    epoch_group_.save();
    return Done{true};
}

void MixedGroup::on_session_end(std::string_view id) {
    Consumer* member = epoch_group_.find(std::string(id));
    if (!member) return group_.on_session_end(id);
    epoch_group_.expel(*member);
    epoch_group_.save();
}

}  // namespace asterias::consumer::epochs
