// Package people knows whose an NHS number is: which numbers one person has had, which of them counts, how restricted the
// person is, and what nobody may learn of them from what others have written. It alone reads how stored numbers are linked.
//
// A number that was merged into another keeps its own record, in a shard of its own, which names the other. The other's
// shard notes which numbers were merged into it. Services keep what they hold under the number that it came with, so a
// service that reads, and must miss nothing, asks under each of the numbers.
package people
