// client/console/manual.h: finds the manual that was installed with the program.
#pragma once

#include <optional>
#include <string>

namespace asterias::app {

// Returns the directory PREFIX/share/asterias/manual, if the program is PREFIX/bin/asterias and
// that directory has the site of `./dev docs`.
std::optional<std::string> installed_manual();

}  // namespace asterias::app
