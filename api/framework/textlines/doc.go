// Package textlines reads the lines of text files, as people really save them.
//
// A [Reader] returns lines in UTF-8. The file may be in UTF-8 or UTF-16, with or without a byte order mark, and its
// lines may end in LF, CR LF or CR. Submissions are read through this package, and package tabular reads tables on top
// of it.
//
// Files can be gigabytes long and are processed in turns, possibly on different nodes. Memory use is therefore bounded
// by the longest allowed line, and reading can resume from a stored position.
//
// Commands never resume. They convert a whole file with [Decode], which needs a byte order mark to recognise UTF-16.
//
// A Reader must not be used concurrently.
package textlines
