// sim/check/transactions/serializable.h: transactions that append to lists and read them are
// strictly serializable: they have one order, and that order agrees with real time.
//
// Every value is appended once, so the longest read of a list is the order of its versions. That
// gives the edges of a graph between committed transactions:
//   ww  the second one appended right behind the first
//   wr  the second one read a list that ends with an append of the first
//   rw  the first one read a list, and the second one made its next version
//   rt  the first one was answered before the second one began
// The history is strictly serializable if the graph has no cycle, and no read shows an aborted,
// intermediate, repeated or foreign value, or misses an append that was known to be done. A
// transaction of unknown fate is committed if some read shows one of its appends.
//
// Limits. Appends that no read shows have no order among them, so each list needs a final read.
// The order of a connection is not judged. The cost is linear in the size of the history.
//
// References: Kingsbury and Alvaro, Elle, VLDB 2020; Adya, Weak Consistency, 1999 (G0 to G2).
#pragma once

#include "sim/check/verdict.h"

namespace asterias::sim {

// Takes the operations of OpKind::Txn out of the history; the other checks do not know them.
History take_transactions(History& history);

// `history` has only such operations. Undecided if a list has no final read.
CheckReport check_serializable(const History& history);

}  // namespace asterias::sim
