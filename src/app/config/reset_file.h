// app/config/reset_file.h: how `asterias user reset` speaks to a node, through its data directory.
// The right to write there is the proof that the operator owns the machine.
#pragma once

namespace asterias::config {

// "NAME HASH". The node removes the file, and then makes the change.
inline constexpr const char* kResetRequestFile = "/reset-user";
// Empty if the change was made, and else the error. The command line removes the file.
inline constexpr const char* kResetAnswerFile = "/reset-user.answer";

}  // namespace asterias::config
