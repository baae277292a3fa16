#include "sim/world/files/fragment_audit.h"

#include "core/catalogue/fragments.h"
#include "service/cluster/services.h"
#include "service/fragment/status.h"
#include "service/fragment/stripes.h"
#include "service/node/node.h"

namespace asterias::sim {

namespace {

bool is_mark(const std::string& path) {
    return path.starts_with("disk-b/") && path.ends_with("/asterias-fragments");
}

bool claims_all(const node::Spreads& spreads) {
    return spreads.unknown.empty() && std::ranges::all_of(spreads.all, [](const node::Spread& one) {
               return one.holders.size() >= one.needed + one.promised;
           });
}

}  // namespace

bool FragmentAudit::is_stored(const std::string& path, const fragment::Name& name) const {
    for (const auto& machine : cluster_.machines())
        for (const char* disk : {"disk-a", "disk-b", "data"})
            if (const auto content = machine->image.content(disk + path);
                content && name.matches(*content))
                return true;
    return false;
}

bool FragmentAudit::has_seen_wipe() const {
    return !are_swapped_ && std::ranges::any_of(cluster_.machines()[0]->image.paths(), is_mark);
}

// A stripe that is the same before and after the look was committed all that time.
port::Task<> FragmentAudit::check(node::Node& node, size_t number) {
    node::ClusterAccess& access = node.cluster().access();
    const GroupId group = access.group_of(chunk::group(number));
    if (!group) co_return;
    const auto path_of = [&node](const fragment::Name& name) {
        return "/fragments-" + to_string(node.identity().founding.cluster) + "-" +
               to_string(name.fragment.node) + "/" + name.path();
    };
    const auto before = co_await fragment::list_rows(access, group, {});
    if (!before) co_return;
    std::vector<fragment::Name> missing, wiped;
    for (const chunk::Row& row : before->items)
        for (size_t i = 0; row.stripe && i < row.stripe->fragments.size(); ++i) {
            const auto name = fragment::Chunk{group, row.place}.name_of(*row.stripe, i);
            if (is_stored(path_of(name), name)) continue;
            if (!wiped_.contains(path_of(name)))
                missing.push_back(name);
            else if (row.stripe->code.parity <= row.stripe->wanted.parity)
                wiped.push_back(name);
        }
    const uint64_t events = disk_events_;
    if (!has_seen_wipe() || !fragment_use_of(*access.catalogue())) wiped.clear();
    if (!wiped.empty() && !claims_all(co_await fragment::find_spreads(access))) wiped.clear();
    std::erase_if(wiped, [&](const fragment::Name& name) {
        return events != disk_events_ || is_stored(path_of(name), name);
    });
    if (missing.empty() && wiped.empty()) co_return;
    const auto after = co_await fragment::list_rows(access, group, {});
    if (!after) co_return;
    for (const chunk::Row& row : after->items)
        for (const auto* names : {&missing, &wiped})
            for (const fragment::Name& name : *names)
                if (row.stripe && std::ranges::count(row.stripe->fragments, name.fragment) > 0)
                    co_return breach_(
                        "node " + to_string(name.fragment.node) + " lacks the fragment " +
                        name.path() +
                        (names == &wiped ? " while all seems well" : " of a committed stripe"));
}

port::Task<> FragmentAudit::await_repairs(node::Node& node, bool& is_whole) {
    const auto status = co_await fragment::ask_status(node.cluster().access());
    is_whole |= status && status->current && fragment::findings_of(*status).empty();
}

port::Task<> FragmentAudit::set_disks(node::Node& node, const char* disks) {
    node.set_disks(disks);
    co_return;
}

void FragmentAudit::swap_disks() {
    DiskImage &one = cluster_.machines()[0]->image, &other = cluster_.machines()[1]->image;
    for (const DiskImage* image : {&one, &other}) {
        const auto marks = std::ranges::count_if(image->paths(), is_mark);
        if (marks > 1) breach_("a node has taken the disk of another one into use");
        if (marks == 0 && !are_swapped_) return;
    }
    one.exchange(other, "disk-b");
    are_swapped_ = !are_swapped_;
    ++disk_events_;
}

void FragmentAudit::wipe_disk() {
    if (are_swapped_) return;
    ++disk_events_;
    DiskImage& image = cluster_.machines().front()->image;
    for (const std::string& path : image.paths())
        if (path.starts_with("disk-b/")) {
            image.erase(path);
            wiped_.insert(path.substr(path.find('/')));
        }
}

std::string FragmentAudit::any_fragment_on(uint32_t machine) const {
    for (const std::string& path : cluster_.machines()[machine]->image.paths())
        if (path.contains("/freed-") ||
            (path.contains("/fragments-") && std::ranges::count(path, '/') == 3))
            return path;
    return {};
}

}  // namespace asterias::sim
