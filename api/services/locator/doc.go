// Package locator reads and writes patients' records in batches over gRPC. It has no storage of its own, and applies
// the rules of the services that list their records in service.RecordType.Kinds.
package locator
