#include "sim/world/files/fragment_audit.h"

#include "service/cluster/services.h"
#include "service/fragment/status.h"
#include "service/fragment/stripes.h"
#include "service/node/node.h"

namespace asterias::sim {

bool FragmentAudit::is_stored(const std::string& cluster, const fragment::Name& name) const {
    const std::string path =
        "/fragments-" + cluster + "-" + to_string(name.fragment.node) + "/" + name.path();
    for (const auto& machine : cluster_.machines())
        for (const char* disk : {"disk-a", "disk-b", "data"})
            if (const auto content = machine->image.content(disk + path);
                content && name.matches(*content))
                return true;
    return wiped_.contains(path);
}

// A stripe that is the same before and after the look was committed all that time.
port::Task<> FragmentAudit::check(node::Node& node, size_t number) {
    node::ClusterAccess& access = node.cluster().access();
    const GroupId group = access.group_of(chunk::group(number));
    if (!group) co_return;
    const auto before = co_await fragment::list_rows(access, group, {});
    if (!before) co_return;
    std::vector<fragment::Name> missing;
    for (const chunk::Row& row : before->items)
        for (size_t i = 0; row.stripe && i < row.stripe->fragments.size(); ++i)
            if (const auto name = fragment::Chunk{group, row.place}.name_of(*row.stripe, i);
                !is_stored(to_string(node.identity().founding.cluster), name))
                missing.push_back(name);
    if (missing.empty()) co_return;
    const auto after = co_await fragment::list_rows(access, group, {});
    if (!after) co_return;
    for (const chunk::Row& row : after->items)
        for (const fragment::Name& name : missing)
            if (row.stripe && std::ranges::count(row.stripe->fragments, name.fragment) > 0)
                co_return breach_("node " + to_string(name.fragment.node) + " lacks the fragment " +
                                  name.path() + " of a committed stripe");
}

port::Task<> FragmentAudit::await_repairs(node::Node& node, bool& is_whole) {
    const auto status = co_await fragment::ask_status(node.cluster().access());
    is_whole |= status && status->current && fragment::findings_of(*status).empty();
}

port::Task<> FragmentAudit::set_disks(node::Node& node, const char* disks) {
    node.set_disks(disks);
    co_return;
}

void FragmentAudit::wipe_disk() {
    DiskImage& image = cluster_.machines().front()->image;
    for (const std::string& path : image.paths())
        if (path.starts_with("disk-b/")) {
            image.erase(path);
            wiped_.insert(path.substr(path.find('/')));
        }
}

std::string FragmentAudit::any_fragment_on(uint32_t machine) const {
    for (const std::string& path : cluster_.machines()[machine]->image.paths())
        if (path.contains("/fragments-") && std::ranges::count(path, '/') == 3) return path;
    return {};
}

}  // namespace asterias::sim
