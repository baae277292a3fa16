// wire/admin/findings.h: what is wrong in a cluster, and what to do next (GET /v1/why).
#pragma once

#include <span>

#include "base/ids.h"
#include "wire/admin/fields.h"
#include "wire/admin/survival.h"

namespace asterias::admin {

enum class Severity : uint8_t {
    Advice,    // nothing is wrong, but something could be improved
    Note,      // the condition will resolve by itself
    Warning,   // everything is served, but one more failure may change that
    Critical,  // something is not served, or one more failure would lose data
};
std::string_view to_string(Severity severity);
// An unknown word leaves `severity` as it is.
void from_string(std::string_view word, Severity& severity);

enum class FindingCode : uint8_t {
#define FINDING(enumerator, code, severity) enumerator,
#include "wire/admin/finding_codes.def"
#undef FINDING
};

struct FindingKind {
    std::string_view code;
    Severity severity;
};
// Returns a row for each FindingCode, in their order.
std::span<const FindingKind> finding_kinds();

// The unreachable nodes that cause a finding about a keyspace.
struct Absence {
    std::vector<NodeId> nodes;
    std::string effect;  // the effect on the keyspace, worded the same by every node
    JSON_FIELDS(nodes, effect)
};

struct Finding {
    // The severity follows from `kind`.
    Finding(FindingCode kind, std::string problem, std::string advice);
    Finding(FindingCode kind, NodeId of_node, GroupId of_group, std::string of_keyspace,
            std::string problem, std::string advice);

    NodeId node;    // the node that the finding is about
    GroupId group;  // 0 if the finding is about the whole node
    std::string keyspace;
    std::string what, next;
    Severity severity = Severity::Warning;
    std::optional<Absence> absence{};  // sent only between nodes
    // The keyspaces that are affected because `node` is unreachable.
    std::optional<std::vector<std::string>> affects{};
    std::optional<bool> open{};  // the finding names entry points that are not secured
    // Set if the text names application objects, such as queues. A user's key patterns apply to
    // these names. If the list is empty, only users who may see all names get the text.
    std::optional<std::vector<std::string>> names{};
    // A string, so that the codes of later versions pass through. Earlier versions send no code.
    std::string code = "unknown";
    // Set if this finding stands for equal ones about several nodes, or about several keyspaces.
    std::optional<std::vector<NodeId>> nodes{};
    std::optional<std::vector<std::string>> keyspaces{};
    JSON_FIELDS(node, group, keyspace, severity, what, next, absence, affects, open, names, code,
                nodes, keyspaces)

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
    uint64_t node = 0;  // the node that was asked
    uint64_t nodes = 0, groups = 0;
    std::vector<Finding> findings{};  // as each node reports them
    // One finding per cause, the worst first. Earlier versions do not send this field.
    std::optional<std::vector<Finding>> causes{};
    std::optional<std::vector<std::string>> placement{};  // set if the request named a keyspace
    std::optional<std::string> backups{};  // a sentence about the scheduled backups, if any
    // Earlier versions do not send the next two.
    std::optional<Survival> survival{};
    std::optional<std::vector<std::string>> unchecked{};  // features whose findings are missing
    JSON_FIELDS(node, nodes, groups, findings, causes, placement, backups, survival, unchecked)

    // Whether there are no findings other than advice.
    bool well() const;
};

// Restricts the findings without `names` to users who may see all names, by setting an empty list.
std::vector<Finding> about_applications(std::vector<Finding> findings);

// Encodes the reply to the call `why` as comma-separated JSON objects, without array brackets.
std::string encode_findings(const std::vector<Finding>& findings);
Result<std::vector<Finding>> decode_findings(std::string_view text);

}  // namespace asterias::admin
