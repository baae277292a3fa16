// sim/check/transactions/bank.h: transfers between accounts neither make nor lose money. An account
// begins absent, which counts as 0, and may be overdrawn.
//
// 1. An MGET of accounts reads all accounts of a bank, and their sum is 0.
// 2. A balance has every transfer that was answered before it was read, none that was refused or
//    began later, and any of the others. So a final read is exact if no fate is unknown.
#pragma once

#include "sim/check/verdict.h"

namespace asterias::sim {

// Takes the operations on accounts out of the history; the other checks do not know them.
History take_accounts(History& history);

// `history` has transfers and reads of accounts. Undecided if an account has no final read.
CheckReport check_bank(const History& history);

}  // namespace asterias::sim
