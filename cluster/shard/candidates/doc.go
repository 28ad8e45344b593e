// Package candidates finds the documents that may match a query, and checks each against it. It needs only views and a
// reader of the search index, and knows nothing of replicas, leases or other nodes.
//
// [New] chooses the first of these strategies that applies:
//
//  1. Sift, if the query would scan the field of its Sieve: test the sketch of every document that has the sieve's value.
//  2. Narrow, if a part of the query needs the search index and there is a Query.Narrow: send all of it to the index.
//  3. Scan posting lists, and send any conjunction without one to the index.
//
// An attempt that meets too many candidates ends with [ErrWide]. [Search.Next] then continues from a scan to sifting,
// or else to the narrow query, or else to the scans of Query.Alternative and back; and from sifting to the narrow query.
// Sifting and narrowing need reindexed shards. Every strategy gives the same matches.
//
// A [Gate] keeps expensive searches from delaying other requests.
package candidates
