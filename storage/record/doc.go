// Package record defines the data model shared by every layer of Vertebra. A [Record] is named by a [Key] and belongs
// to a [Subject], usually a patient. Each subject hashes to a [Slot], and each shard owns a range of slots. Records are
// changed by applying a [Mutation].
//
// The package depends on no database and on no other package of the project, so service logic can be written and tested
// without a store, and the store can apply mutations without knowing about services.
//
// [DecodeCommand] is the inverse of [Command.AppendBinary]. It returns [ErrCorrupt] for malformed input and never
// panics. The same bytes decode to the same value in every release that supports their format.
package record
