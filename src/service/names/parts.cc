#include "service/names/parts.h"

#include "core/catalogue/catalogue.h"
#include "service/router/router.h"

namespace asterias::names {

void NamesParts::ask(GroupId group, execute::Request request, execute::Completion done) const {
    request.command.keyspace = catalogue::keyspace_of(group);
    router.execute_in(group, std::move(request), std::move(done));
}

}  // namespace asterias::names
