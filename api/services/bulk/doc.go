// Package bulk gives many people at once (contract bulk-data.md): extracts as of one moment, with or without names; groups; and
// calls, which invite the members of a group. DESIGN.md has the invariants.
//
// An extract and a call are jobs. A job is a record of the control group, and its leader works on it in turns:
//
//  1. walk on from the job's cursor, reading the job's moment (turn.go)
//  2. judge each person once, and take the resources that were asked for (person.go)
//  3. store them in compressed pieces, and the people that were in the extract (pieces.go, members.go)
//  4. note the turn's segments and move the cursor, in one mutation
//
// Only step 4 makes anything count, so a turn that is cut off is simply taken again. A file is some segments of one type, and is
// put together when it is downloaded (files.go).
//
// Everything is safe for concurrent use.
package bulk
