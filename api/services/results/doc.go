// Package results stores the documents in which laboratories report results, sends each to the organisation that
// requested the test, and serves them to clinicians and patients.
//
// A document can nearly fill a mutation, so each version is stored once, as it was sent, in an immutable record that
// mailbox delivery also reads. A small record for each result names its newest version and serves searches. Every copy
// is redacted when it leaves the cluster.
package results
