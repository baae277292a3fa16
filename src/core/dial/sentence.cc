#include "core/dial/sentence.h"

#include <algorithm>

#include "core/dial/words.h"

namespace asterias::dial {
namespace {

using std::to_string;

std::string majority_of(uint32_t copies) {
    if (copies <= 2) return copies == 2 ? "both of its replicas" : "its only replica";
    return to_string(copies / 2 + 1) + " of its " + to_string(copies) + " replicas";
}

// Describes how stale reads may be. Returns an empty string if reads are linearizable.
std::string stale_reads(const Choice& usual) {
    const uint32_t age_ms = usual.age_ms.value_or(usual.lag ? kUsualAgeMs : 0);
    return age_ms ? "; a replica that is cut off answers reads for up to " + text_of_ms(age_ms)
                  : "";
}

std::string of_sync(const Terms& terms, uint32_t copies) {
    std::string nodes;
    for (const NodeId node : terms.excused)
        nodes += (nodes.empty() ? "" : ",") + to_string(node.value);
    const std::string except = terms.excused.size() > 1 ? "those on nodes " : "that on node ";
    return "every side refuses commands while any of its " + to_string(copies) +
           " replicas is cut off" + (nodes.empty() ? "" : " (except " + except + nodes + ")") +
           ", until the network heals or an operator excludes that replica";
}

std::string of_async(const Terms& terms, uint32_t copies) {
    const std::string alone =
        "a primary that is cut off acknowledges writes for up to " + text_of_ms(terms.lag_ms);
    if (copies == 2) return alone + ", and then both sides refuse until the network heals";
    return alone + ", and these are lost when the side with " + majority_of(copies) +
           " elects a new primary";
}

std::string of_ap(const Terms& terms, uint32_t copies) {
    const Choice& usual = terms.usual;
    const auto quorum = [copies](std::optional<uint8_t> chosen) {
        return to_string(chosen ? std::min<uint32_t>(*chosen, copies) : copies / 2 + 1);
    };
    const std::string reads = quorum(usual.reads), writes = quorum(usual.writes);
    std::string text = usual.is_strict.value_or(false)
                           ? "a side takes writes of a key if it has " + writes + " of its " +
                                 to_string(copies) + " owners, and reads if it has " + reads
                           : "every side takes reads and writes (N=" + to_string(copies) +
                                 ", R=" + reads + ", W=" + writes + ", sloppy)";
    if (terms.unsynced_max)
        text +=
            ", up to " + to_string(terms.unsynced_max) + " unsynchronised writes for each replica";
    if (usual.deviation)
        text += ", as long as no counter deviates by more than " + to_string(*usual.deviation);
    return text + ", and afterwards counters add up, collections keep all additions, and a " +
           (terms.keeps_siblings ? "string keeps concurrent values as siblings"
                                 : "string keeps its latest write");
}

}  // namespace

std::string in_a_partition(Mode mode, const Terms& terms, uint32_t copies) {
    const std::string start = "In a network partition, ";
    if (mode == Mode::Ap) return start + of_ap(terms, copies) + ".";
    const std::string what = mode == Mode::Cp || copies <= 1
                                 ? "only a side with " + majority_of(copies) +
                                       " continues, so no acknowledged write is lost"
                             : mode == Mode::Sync ? of_sync(terms, copies)
                                                  : of_async(terms, copies);
    return start + what + stale_reads(terms.usual) + ".";
}

}  // namespace asterias::dial
