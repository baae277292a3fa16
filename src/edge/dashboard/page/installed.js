// If the manual is installed, the node serves `true` in place of this file (files.cc).
export const hasManual = false;
