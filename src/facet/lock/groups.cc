// Process groups. A group is one sequence of messages and membership lists (views).
// 1. A member receives the whole sequence from the view in which it joined, until it leaves.
// 2. Only a member sends, so a message follows a view that contains its sender.
// 3. An event is deleted when all members have acknowledged it. A group without members is deleted.
#include <algorithm>

#include "base/check.h"
#include "facet/lock/store.h"

namespace asterias::lock {
namespace {

using kv::Reply;

constexpr size_t kReadBytesMost = 1024 * 1024;  // a read may exceed this by one event
constexpr std::string_view kNoMember =
    "NOMEMBER this lease is not in the group; it may have ended. Join the group again";

struct Member {
    uint64_t number = 0;  // the position of the view in which the member joined
    uint64_t acknowledged = 0;
};

enum class Happened : uint8_t { Joined, Left, Sent };

class ProcessGroup {
public:
    ProcessGroup(Store& store, Bytes name) : store_(store), name_(std::move(name)) {
        const auto stored = store.get(key_of(Kind::Group, name_));
        if (!stored) return;
        wire::Reader in(*stored);
        first_ = in.varint();
        last_ = in.varint();
        while (in.ok() && !in.at_end())
            members_.push_back({in.varint(), in.varint()});
        CHECK(in.ok(), "a group can be decoded");
    }

    // Returns null if the lease is not a member of the group.
    Member* member_of(const Bytes& lease) {
        const auto number = store_.owned(lease, Kind::Group, name_);
        const auto found = std::ranges::find(members_, number.value_or(0), &Member::number);
        return found == members_.end() ? nullptr : &*found;
    }

    Reply join(const Request& request) {
        if (const Member* member = member_of(request.lease)) return number_of(member->number);
        if (auto error = store_.check_room(request.lease)) return std::move(*error);
        if (members_.size() >= kMembersMax)
            return Reply::error("ERR this group has 256 members (group-members-max)");
        if (is_full()) return backlog_error();
        const uint64_t number = last_ + 1;
        members_.push_back({number, last_});
        store_.own(request.lease, Kind::Group, name_, number);
        store_.put_as(key_of(Kind::Member, name_, number), request.value);
        return append(Happened::Joined, number, request.value);
    }

    void leave(const Bytes& lease) {
        const Member* member = member_of(lease);
        CHECK(member, "a lease owns only memberships that exist");
        const uint64_t number = member->number;
        std::erase_if(members_, [number](const Member& one) { return one.number == number; });
        const Bytes value = value_of(number);
        store_.disown(lease, Kind::Group, name_);
        store_.remove(key_of(Kind::Member, name_, number));
        append(Happened::Left, number, value);
    }

    Reply send(const Member& sender, const Bytes& message) {
        return is_full() ? backlog_error() : append(Happened::Sent, sender.number, message);
    }

    Reply acknowledge(Member& member, uint64_t position) {
        if (position > last_) return Reply::error("ERR the group has no such position yet");
        if (position <= member.acknowledged) return Reply::ok();
        member.acknowledged = position;
        save();
        return Reply::ok();
    }

    Reply read(const Member& member, const Request& request) {
        Reply events = Reply::list();
        size_t bytes = 0;
        for (uint64_t at = std::max(member.acknowledged, request.position) + 1;
             at <= last_ && events.items.size() < request.count && bytes < kReadBytesMost; ++at) {
            events.items.push_back(event_at(at));
            bytes += events.items.back().content_bytes();
        }
        return events.items.empty() ? Reply::nil() : events;
    }

    Reply members() {
        Reply all = Reply::list();
        for (const Member& member : members_)
            all.items.push_back(map_of({{"member", number_of(member.number)},
                                        {"value", Reply::bulk(value_of(member.number))},
                                        {"behind", number_of(last_ - member.acknowledged)}}));
        return all;
    }

private:
    bool is_full() const { return last_ + 1 - first_ >= kBacklogMax; }
    static Reply backlog_error() {
        return Reply::error(
            "BACKLOG nothing was done: a member has not acknowledged the last 10000 events "
            "(group-backlog-max). GROUP.MEMBERS shows which");
    }

    Bytes value_of(uint64_t member) {
        return wire::Reader(store_.get(key_of(Kind::Member, name_, member)).value()).bytes();
    }

    Reply append(Happened what, uint64_t member, const Bytes& value) {
        wire::Writer out(32 + value.size());
        out.u8(static_cast<uint8_t>(what)).varint(member).bytes(value);
        if (what != Happened::Sent)
            for (const Member& one : members_)
                out.varint(one.number);
        store_.put(key_of(Kind::Event, name_, ++last_), out.take());
        store_.ring(notification_of_group(name_));
        save();
        return number_of(last_);
    }

    Reply event_at(uint64_t position) {
        constexpr std::string_view kWords[] = {"join", "leave", "message"};
        wire::Reader in(store_.get(key_of(Kind::Event, name_, position)).value());
        const Bytes word = Bytes::literal(kWords[in.u8() % std::size(kWords)]);
        const uint64_t member = in.varint();
        const Bytes value = in.bytes();
        Reply view = Reply::list();
        while (in.ok() && !in.at_end())
            view.items.push_back(number_of(in.varint()));
        return map_of({{"position", number_of(position)},
                       {"event", Reply::bulk(word)},
                       {"member", number_of(member)},
                       {"value", Reply::bulk(value)},
                       {"view", view.items.empty() ? Reply::nil() : std::move(view)}});
    }

    void save() {
        uint64_t seen_by_all = last_;
        for (const Member& member : members_)
            seen_by_all = std::min(seen_by_all, member.acknowledged);
        for (; first_ <= seen_by_all; ++first_)
            store_.remove(key_of(Kind::Event, name_, first_));
        if (members_.empty()) return store_.remove(key_of(Kind::Group, name_));
        wire::Writer out(20 + 8 * members_.size());
        out.varint(first_).varint(last_);
        for (const Member& member : members_)
            out.varint(member.number).varint(member.acknowledged);
        store_.put(key_of(Kind::Group, name_), out.take());
    }

    Store& store_;
    const Bytes name_;
    uint64_t first_ = 1, last_ = 0;  // the positions of the first and last stored events
    std::vector<Member> members_;
};

// Returns `evaluate(group, member, request)`, or an error if the lease is not a member.
template <typename Evaluate>
Reply as_member(kv::Run& run, Evaluate evaluate) {
    return with_store(run, [&evaluate](Store& store, const Request& request) {
        ProcessGroup group(store, request.name);
        Member* member = group.member_of(request.lease);
        return member ? evaluate(group, *member, request) : Reply::error(kNoMember);
    });
}

}  // namespace

void leave_group(Store& store, const Bytes& name, const Bytes& lease) {
    ProcessGroup(store, name).leave(lease);
}

}  // namespace asterias::lock

namespace asterias::kv {

Reply group_join(Run& run) {
    return lock::with_store(run, [](lock::Store& store, const lock::Request& request) {
        return lock::ProcessGroup(store, request.name).join(request);
    });
}

Reply group_leave(Run& run) {
    return lock::with_store(run, [](lock::Store& store, const lock::Request& request) {
        const bool is_member =
            store.owned(request.lease, lock::Kind::Group, request.name).has_value();
        if (is_member) leave_group(store, request.name, request.lease);
        return Reply::number(is_member);
    });
}

Reply group_members(Run& run) {
    return lock::with_store(run, [](lock::Store& store, const lock::Request& request) {
        return lock::ProcessGroup(store, request.name).members();
    });
}

Reply group_send(Run& run) {
    return lock::as_member(run, [](auto& group, auto& member, auto& request) {
        return group.send(member, request.value);
    });
}

Reply group_read(Run& run) {
    return lock::as_member(
        run, [](auto& group, auto& member, auto& request) { return group.read(member, request); });
}

Reply group_ack(Run& run) {
    return lock::as_member(run, [](auto& group, auto& member, auto& request) {
        return group.acknowledge(member, request.position);
    });
}

}  // namespace asterias::kv
