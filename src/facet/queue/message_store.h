// facet/queue/message_store.h: the messages that wait in one queue, and the contents that lie
// apart.
#pragma once

#include <deque>

#include "facet/queue/store.h"

namespace asterias::queue {

// Gives the message its content. A large one becomes a record of its own, which is stored once for
// all `copies` of the message.
void attach_content(Store& store, Message& message, Content content, size_t copies);
// The message will exist as so many copies in place of one.
void share_content(Store& store, Message& message, size_t copies);
void release_content(Store& store, const Message& message);
// Fills in a content that lies apart. The message must not be stored afterwards.
void load_content(Store& store, Message& message);

void shelve(Store& store, const Queue& queue, Message message);
void shelve_until(Store& store, const Queue& queue, Message message, int64_t at_ms);
// Requires: it is a dead letter.
void shelve_dead(Store& store, const Queue& queue, StoredMessage letter);
// Takes the message at this key away, with its timer. `queue` is null if it was purged or deleted.
void unshelve(Store& store, const Queue* queue, std::string_view key, Message& message);
// Moves the bound of a lane to its first message, after that has expired.
void tighten_lane(Store& store, const Queue& queue, uint16_t rank);

// Reads the ready messages of a queue. Nothing else may change them meanwhile.
class Front {
public:
    enum class End : bool { HighestPriority, LowestPriority };
    Front(Store& store, const Queue& queue, End end = End::HighestPriority)
        : store_(store), queue_(queue), end_(end) {}

    // These two require a ready message.
    const Message& peek();
    Message pop();

private:
    Store& store_;
    const Queue& queue_;
    const End end_;
    std::deque<std::pair<Bytes, Message>> ahead_;
    size_t step_ = 1;
};

// The first ready messages, and then delayed ones.
std::vector<Message> waiting_messages(Store& store, const Queue& queue, size_t count);
// 0 if no message is ready.
int64_t oldest_age_ms(Store& store, const Queue& queue);

// Leaves the waiting messages to the task Sweep, and returns their number.
uint64_t purge(Store& store, const Queue& queue);
// That task. Returns the key to go on from, or nothing if it is done.
std::optional<std::string> sweep(Store& store, std::string_view subject, std::string_view from);

}  // namespace asterias::queue
