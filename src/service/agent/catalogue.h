// service/agent/catalogue.h: the commands that an agent answers from what it knows (list, sample,
// neighbours, keys, metrics), and those that change its tags and attributes. Threading: one shard.
#pragma once

#include "facet/names/where.h"
#include "service/agent/agent.h"
#include "service/agent/limits.def"

namespace asterias::agent {

// An empty text holds for all. Errors: InvalidArgument, Limit.
Result<names::Where> conditions_of(const std::string& text);
// Conditions see name, site, state and super-peer, then the tags, then the attributes.
bool matches(const names::Where& where, const Member& member, const Labels& attributes);
// The field `members`, in the order of their names.
json::Object listing(const Host& host, const peer::Members& members);

class Catalogue {
public:
    // `agent` outlives this.
    explicit Catalogue(Agent& agent);

    // Attributes of the machine, such as its load. Those that the user sets win over them.
    void set_measured(Labels measured) { measured_ = std::move(measured); }
    Labels attributes() const;
    // Rises when the user sets an attribute.
    uint64_t version() const { return version_; }

private:
    Result<json::Object> list(const Words& arguments);
    Result<json::Object> sample(const Words& arguments);
    Result<json::Object> tag(const Words& arguments);
    Result<json::Object> set(const Words& arguments);
    json::Object keys() const;

    Agent& agent_;
    Labels measured_, set_;
    uint64_t version_ = 0;
};

}  // namespace asterias::agent
