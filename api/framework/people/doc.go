// Package people resolves an NHS number to a patient, following merges, and redacts the details of restricted patients.
// Other packages use it instead of reading the stored links between numbers.
//
// A merged number keeps its own record, which names the surviving number. The survivor, which may be in another shard,
// has a list of the numbers merged into it. Services store records under the number that they arrived with, so a
// complete read must visit every number: see [Resolve].
package people
