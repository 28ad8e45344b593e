// Package tabular reads tables as people and spreadsheets save them. Every command and service that accepts a table
// reads it through this package, and keeps only its own columns and error codes. [FieldOf] knows the names of the
// columns that describe a patient.
//
// A table is read in three steps:
//
//   - A [Reader] splits the lines of package textlines into rows. It detects the separator and skips empty rows. A
//     command's Reader returns a malformed row with its fault and continues. A mailbox's Reader rejects the file.
//   - A [Shape] compares a row's width with the header and the other rows, to find values in the wrong columns.
//   - [Text], [NHSNumber], [Date], [Phone] and [Postcode] parse a cell, and undo what a spreadsheet has done to it. They
//     return an error if that would need a guess.
//
// Memory use does not depend on the length of a file. No error quotes the file's content. A Reader or Shape must not be
// used concurrently.
package tabular
