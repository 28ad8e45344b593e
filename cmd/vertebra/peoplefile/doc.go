// Package peoplefile reads files of people as people have them: NDJSON, Bundles, lists and
// pretty-printed JSON of FHIR resources, and tables (CSV, TSV) with a header, each also
// compressed with gzip and in UTF-16.
//
// The contract:
//
//   - Open looks at the beginning of a file and says what it is. A file that holds no people is
//     a *KindError, which says what it is and what to do.
//   - Nothing is guessed. What can be read in two ways is refused with the setting that decides.
//   - A file is never held in memory, and what is damaged in one row or resource leaves out that
//     one alone, where its end can be told.
//   - A table costs a few bytes of memory per row, in order to detect two patients under one NHS number.
//   - No message repeats what the file holds, but for the names of a table's columns.
package peoplefile
