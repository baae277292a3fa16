// service/agent/catalogue.h: the commands that an agent answers from local state (list, sample,
// neighbours, keys, metrics), and those that change its tags and attributes. Threading: one shard.
#pragma once

#include "facet/names/where.h"
#include "service/agent/agent.h"
#include "service/agent/limits.def"

namespace asterias::agent {

// Parses a filter on members. An empty filter matches all. Errors: InvalidArgument, Limit.
Result<names::Where> conditions_of(const std::string& text);
// A field is looked up in name, site, state and super-peer, then in tags, then in attributes.
bool matches(const names::Where& where, const Member& member, const Labels& attributes);
// Returns a JSON object whose field `members` lists the members, sorted by name.
json::Object listing(const Host& host, const peer::Members& members);

class Catalogue {
public:
    // `agent` must outlive this object.
    explicit Catalogue(Agent& agent);

    // Sets measured attributes, such as the load. Attributes that the user sets take precedence.
    void set_measured(Labels measured) { measured_ = std::move(measured); }
    Labels attributes() const;
    // The version increases whenever the user sets an attribute.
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
