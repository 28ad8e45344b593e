// Package locator answers many reads and writes of people's records at a time, over gRPC alone, by the rules of the services that
// hold them: service.Holder.
package locator
