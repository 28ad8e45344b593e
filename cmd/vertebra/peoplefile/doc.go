// Package peoplefile reads patient files in common formats: FHIR resources as NDJSON, Bundles, arrays or pretty-printed
// JSON, and CSV or TSV tables with a header. Any of these may be gzip-compressed or in UTF-16.
//
// Guarantees:
//
//   - [Open] detects the format from the start of the file. For an unsupported file it returns a [KindError], which
//     identifies the file and suggests a remedy.
//   - Ambiguous input is rejected, and the error names the option that resolves it.
//   - A table is rejected if an unused column may hold a restriction, a death, a merge or an invalid number.
//   - Files are streamed. A malformed row or resource does not affect the others, provided that its end can be found.
//   - A table costs a few bytes of memory per row, in order to detect two patients under one NHS number.
//   - Of several lines for one patient, only the last states each field; see [File.Survey].
//   - Messages never quote the file's content, except for column names.
package peoplefile
