// wire/admin/findings.h: what is wrong in a cluster, and what to do next (GET /v1/why).
#pragma once

#include "base/ids.h"
#include "wire/admin/fields.h"

namespace asterias::admin {

enum class Severity : uint8_t {
    Advice,    // all is well, and could be better
    Note,      // it passes by itself
    Warning,   // everything is served; one more loss may change that
    Critical,  // something is not served, or one more loss loses data
};
std::string_view to_string(Severity severity);
// An unknown word leaves `severity` as it is.
void from_string(std::string_view word, Severity& severity);

enum class FindingCode : uint8_t {
#define FINDING(enumerator, code, severity) enumerator,
#include "wire/admin/finding_codes.def"
#undef FINDING
};

// The cause of a finding about a keyspace: the node that reports it does not reach other nodes.
struct Absence {
    std::vector<NodeId> nodes;
    std::string effect;  // on the keyspace, in words that do not refer to the reporting node
    JSON_FIELDS(nodes, effect)
};

struct Finding {
    // The severity follows from `kind`.
    Finding(FindingCode kind, std::string problem, std::string advice);
    Finding(FindingCode kind, NodeId of_node, GroupId of_group, std::string of_keyspace,
            std::string problem, std::string advice);

    NodeId node;    // that the finding is about
    GroupId group;  // or 0 for the node as a whole
    std::string keyspace;
    std::string what, next;
    Severity severity = Severity::Warning;
    std::optional<Absence> absence{};  // only between nodes
    // The keyspaces that suffer from the absence of `node`.
    std::optional<std::vector<std::string>> affects{};
    std::optional<bool> open{};  // the finding names ways that are open to strangers
    // Set if the text names things of applications: their names, which have the rights of keys.
    // With an empty list, the text is only for users who see all names.
    std::optional<std::vector<std::string>> names{};
    // Text, so that a code of a later version is passed on. Earlier versions send none.
    std::string code = "unknown";
    JSON_FIELDS(node, group, keyspace, severity, what, next, absence, affects, open, names, code)

    bool is(FindingCode kind) const;
    Finding about(std::vector<std::string> named) && {
        names = std::move(named);
        return std::move(*this);
    }

private:
    Finding() = default;
    friend Finding detail::blank<Finding>();
};

struct Diagnosis {
    uint64_t node = 0;  // that was asked
    uint64_t nodes = 0, groups = 0;
    std::vector<Finding> findings{};  // as each node reports them
    // The same with one finding for each cause. Earlier versions do not send it.
    std::optional<std::vector<Finding>> causes{};
    std::optional<std::vector<std::string>> placement{};  // if one keyspace was asked for
    JSON_FIELDS(node, nodes, groups, findings, causes, placement)

    // Advice is no fault.
    bool well() const;
};

// Gives an empty list of names to the findings that have none.
std::vector<Finding> about_applications(std::vector<Finding> findings);

// The answer to the call `why`: objects with commas between them, without the brackets of an array.
std::string encode_findings(const std::vector<Finding>& findings);
Result<std::vector<Finding>> decode_findings(std::string_view text);

}  // namespace asterias::admin
