// Package pointers implements the record locator. Producers register pointers (DocumentReference resources) to the
// records that they hold about a patient, and consumers find the pointers of the types that they may see. The API,
// including its error texts, follows the national service; see docs/services/pointers.md and DESIGN.md.
//
// A write that needs several transactions is a [Procedure], so that the same code runs on a cluster and in simulation
// tests. A Procedure is not safe for concurrent use.
//
// Client errors are of type *[RequestError]. Any other error comes from the store.
package pointers
