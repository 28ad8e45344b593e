// Package textlines reads the text files that clients send to a service's mailbox, as people really save them.
//
// A [Reader] returns lines in UTF-8. The file may be in UTF-8 or UTF-16, with or without a byte order mark, and its
// lines may end in LF, CR LF or CR. [Rows] reads CSV on top of it: it detects the separator, and skips blank lines and
// a spreadsheet's empty rows. The opt-out check, the batch trace and submissions all read their files through this
// package, so a form that one of them accepts is accepted by all.
//
// Files can be gigabytes long and are processed in turns, possibly on different nodes. Memory use is therefore bounded
// by the longest allowed line, and reading can resume from a stored position.
//
// A Reader or Rows must not be used concurrently.
package textlines
