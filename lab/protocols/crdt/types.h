// lab/protocols/crdt/types.h: values that members change independently and merge later.
//
// Laws, for every type:
//   1. merge() is commutative, associative and idempotent.
//   2. A change only adds information: merging the old state into the new one changes nothing.
//   3. A change returns a delta, a small value of the same type. Merging it into the old state
//      gives the new state. Deltas may arrive in any order and any number of times.
//   4. Replicas that have merged the same changes compare equal.
// An actor changes only one replica. Threading: values.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "core/dynamo/versions.h"

namespace asterias::crdt {

// The write with the highest label wins, and the actor breaks a tie. Concurrent writes are lost.
class LastWriterRegister {
public:
    // `label` comes from the actor's HybridClock.
    LastWriterRegister write(Actor actor, HybridTime label, std::string value);
    const std::string& value() const { return value_; }
    HybridTime label() const { return label_; }
    void merge(const LastWriterRegister& other);
    bool operator==(const LastWriterRegister&) const = default;

private:
    HybridTime label_;
    Actor writer_;
    std::string value_;
};

// A write or removal of a field replaces the values that its replica has seen, and no others. So
// a field holds all of its concurrent values. Removed values leave no tombstones.
class Map {
public:
    Map put(Actor actor, const std::string& field, const std::string& value);
    Map remove(const std::string& field);
    std::vector<std::string> get(const std::string& field) const;
    std::vector<std::string> fields() const;
    // The number of values and clock entries that it stores.
    size_t footprint() const;
    void merge(const Map& other);
    bool operator==(const Map&) const = default;

private:
    void insert(Dot dot, const std::string& field, const std::string& value);
    void erase(Dot dot);

    std::map<std::string, std::map<Dot, std::string>> values_;
    std::map<Dot, std::string> field_of_;  // so that a merge costs only as much as its delta
    DotSet seen_;
};

// Keeps all concurrent writes, for the reader to resolve.
class MultiValueRegister {
public:
    MultiValueRegister() = default;
    MultiValueRegister write(Actor actor, const std::string& value) {
        return MultiValueRegister(map_.put(actor, {}, value));
    }
    std::vector<std::string> values() const { return map_.get({}); }
    void merge(const MultiValueRegister& other) { map_.merge(other.map_); }
    bool operator==(const MultiValueRegister&) const = default;

private:
    explicit MultiValueRegister(Map map) : map_(std::move(map)) {}
    Map map_;
};

// An addition wins over a concurrent removal.
class Set {
public:
    Set() = default;
    Set add(Actor actor, const std::string& element) { return Set(map_.put(actor, element, {})); }
    Set remove(const std::string& element) { return Set(map_.remove(element)); }
    std::vector<std::string> elements() const { return map_.fields(); }
    void merge(const Set& other) { map_.merge(other.map_); }
    bool operator==(const Set&) const = default;

private:
    explicit Set(Map map) : map_(std::move(map)) {}
    Map map_;
};

// A replicated growable array: each element follows the one that it was inserted after, newest
// first. Erased elements stay as tombstones, and an access by index walks the whole sequence.
class Sequence {
public:
    // index <= values().size()
    Sequence insert(Actor actor, size_t index, std::string value);
    // index < values().size()
    Sequence erase(size_t index);
    std::vector<std::string> values() const;
    void merge(const Sequence& other);
    bool operator==(const Sequence&) const = default;

private:
    struct Id {
        uint64_t time = 0;  // a Lamport clock, or 0 for the start of the sequence
        Actor actor;
        auto operator<=>(const Id&) const = default;
    };
    struct Element {
        Id after;
        std::string value;
        bool erased = false;
        bool operator==(const Element&) const = default;
    };

    std::vector<Id> visible() const;
    Sequence change(Id id, Element element);

    std::map<Id, Element> elements_;
};

}  // namespace asterias::crdt
