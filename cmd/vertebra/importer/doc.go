// Package importer builds a new cluster's first backup from patient files, without a node or a raft log.
//
// Each step sorts its output on disk (package spool), so that the next one finds together what a rule needs:
//
//  1. Parse the lines, and sort them by NHS number and position.
//  2. Load each number's lines in order (package offline), and sort the records by birth date. Summaries,
//     pointers and prescriptions go straight to the stored keys, unless another patient has their ID. Set aside the
//     lines of numbers that any line merges, sorted by their group: the numbers that merges connect.
//  3. Load the lines of each group in order, in the same way.
//  4. Find the near matches at each postcode, by which steps 2 and 3 have also sorted the patients' details.
//  5. Run the duplicate checks of each birth date, add the near matches, and sort the stored keys (storage.Layout).
//  6. Write the keys to the archive as snapshot parts.
//  7. Read the parts back, and commit the backup.
//
// The partitions of a step are independent, and run on all cores. These invariants allow a resume after a crash:
//
//   - A checkpoint is taken only while no partition is in progress, and after the output so far has been synced.
//   - A partition's file is removed only after a checkpoint has recorded it as done.
//   - A checkpoint precedes the first write to the archive. A repeated write therefore has the same keys and values.
//   - Each checkpoint, each resume and the backup are preceded by a check that the files have not changed.
//   - Whatever is reported about the input is stored too, and a resumed import reports it again.
//   - The backup's own object is written last, so an unfinished import cannot be restored.
package importer
