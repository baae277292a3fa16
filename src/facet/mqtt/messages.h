// facet/mqtt/messages.h: the way of a message into inboxes and out of them, and retained messages.
// 1. A session receives a message once for all its own filters, and once for each group that
//    chooses it. A session whose client is away receives nothing at QoS 0.
// 2. A full inbox drops the message and counts it, so that one device cannot stop a publisher.
//    A full feed refuses the publisher.
// 3. A retained message enters an inbox before any newer message of its topic.
// Each function that takes a session requires that its inbox exists.
#pragma once

#include "facet/mqtt/store.h"

namespace asterias::mqtt {

// Only Client and Will take a place in the order of the sender. Live messages that the sender's
// connection publishes without knowing the stamp of that place are dropped.
enum class Source : uint8_t { Client, ReplacedClient, Will, Broker };
// Returns whether a subscription has matched. Will and Broker are never refused. A message for a
// reserved topic can only delete a retained message, which version 0.2 may have stored there.
Checked<bool> publish(Store& store, const Message& message, uint64_t sender, Source source);
kv::Reply retain_quietly(Store& store, const Retain& call);
void forget_retained(Store& store, std::string_view topic);
// Puts the next retained messages of a subscription into its inbox. True if more may follow.
bool replay(Store& store, uint64_t session, std::string_view filter);

Page read_inbox(Store& store, const Want& want);
void mark_received(Store& store, uint64_t session, uint64_t number);
// Removes entries. If the session has ended, its shared ones of QoS 1 go to other members.
void settle(Store& store, uint64_t session, uint64_t from, uint64_t count);

}  // namespace asterias::mqtt
