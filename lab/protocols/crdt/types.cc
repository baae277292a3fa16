#include "lab/protocols/crdt/types.h"

#include "base/check.h"
#include "base/mutant.h"

namespace asterias::crdt {

LastWriterRegister LastWriterRegister::write(Actor actor, HybridTime label, std::string value) {
    LastWriterRegister delta;
    delta.label_ = label;
    delta.writer_ = actor;
    delta.value_ = std::move(value);
    merge(delta);
    return delta;
}

void LastWriterRegister::merge(const LastWriterRegister& other) {
    const bool wins_tie = other.writer_ > writer_ && !MUTANT(crdt_tie_not_broken);
    if (other.label_ > label_ || (other.label_ == label_ && wins_tie)) *this = other;
}

Map Map::put(Actor actor, const std::string& field, const std::string& value) {
    Map delta = remove(field);
    const Dot dot{actor, seen_.dense().of(actor) + 1};
    insert(dot, field, value);
    delta.insert(dot, field, value);
    return delta;
}

Map Map::remove(const std::string& field) {
    Map delta;
    if (const auto found = values_.find(field); found != values_.end())
        for (const auto& [dot, value] : found->second)
            delta.seen_.insert(dot);
    merge(delta);
    return delta;
}

std::vector<std::string> Map::get(const std::string& field) const {
    std::vector<std::string> values;
    if (const auto found = values_.find(field); found != values_.end())
        for (const auto& [dot, value] : found->second)
            values.push_back(value);
    return values;
}

std::vector<std::string> Map::fields() const {
    std::vector<std::string> fields;
    fields.reserve(values_.size());
    for (const auto& [field, values] : values_)
        fields.push_back(field);
    return fields;
}

size_t Map::footprint() const {
    return field_of_.size() + seen_.dense().counters().size() + seen_.loose().size();
}

void Map::merge(const Map& other) {
    // A value that the other side has seen, but does not hold, was removed there.
    std::vector<Dot> seen_there(other.seen_.loose().begin(), other.seen_.loose().end());
    for (const auto& [actor, counter] : other.seen_.dense().counters()) {
        const Dot last{actor, MUTANT(crdt_unseen_add_removed) ? UINT64_MAX : counter};
        const auto end = field_of_.upper_bound(last);
        for (auto held = field_of_.lower_bound({actor, 0}); held != end; ++held)
            seen_there.push_back(held->first);
    }
    for (const Dot dot : seen_there)
        if (!other.field_of_.contains(dot)) erase(dot);
    for (const auto& [field, values] : other.values_)
        for (const auto& [dot, value] : values)
            if (!seen_.contains(dot)) insert(dot, field, value);
    seen_.merge(other.seen_);
}

void Map::insert(Dot dot, const std::string& field, const std::string& value) {
    values_[field][dot] = value;
    field_of_[dot] = field;
    seen_.insert(dot);
}

void Map::erase(Dot dot) {
    const auto held = field_of_.find(dot);
    if (held == field_of_.end()) return;
    const auto field = values_.find(held->second);
    field->second.erase(dot);
    if (field->second.empty()) values_.erase(field);
    field_of_.erase(held);
}

Sequence Sequence::insert(Actor actor, size_t index, std::string value) {
    const std::vector<Id> ids = visible();
    CHECK(index <= ids.size(), "an element is inserted within the sequence or at its end");
    const uint64_t latest = elements_.empty() ? 0 : elements_.rbegin()->first.time;
    return change({latest + 1, actor}, {index == 0 ? Id{} : ids[index - 1], std::move(value)});
}

Sequence Sequence::erase(size_t index) {
    const std::vector<Id> ids = visible();
    CHECK(index < ids.size(), "only an existing element is erased");
    return change(ids[index], {.after = elements_.at(ids[index]).after, .erased = true});
}

Sequence Sequence::change(Id id, Element element) {
    Sequence delta;
    delta.elements_[id] = std::move(element);
    merge(delta);
    return delta;
}

std::vector<std::string> Sequence::values() const {
    std::vector<std::string> values;
    for (const Id id : visible())
        values.push_back(elements_.at(id).value);
    return values;
}

void Sequence::merge(const Sequence& other) {
    for (const auto& [id, element] : other.elements_)
        if (element.erased || !elements_.contains(id)) elements_[id] = element;
}

// An element stays hidden until the element that it follows has arrived.
std::vector<Sequence::Id> Sequence::visible() const {
    std::map<Id, std::vector<Id>> followers;
    for (const auto& [id, element] : elements_)
        followers[element.after].push_back(id);
    std::vector<Id> order, stack = followers[Id{}];
    while (!stack.empty()) {
        const Id id = stack.back();
        stack.pop_back();
        if (!elements_.at(id).erased) order.push_back(id);
        for (const Id follower : followers[id])
            stack.push_back(follower);
    }
    return order;
}

}  // namespace asterias::crdt
