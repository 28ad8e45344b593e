// Package fhir provides the FHIR building blocks that the services share: NHS numbers, OperationOutcomes, searchset
// Bundles, ETags, dates, and a strict JSON parser that preserves field order.
//
// The functions depend only on their arguments, and use no clock, randomness or goroutines. Any client input produces
// either a value or a typed error with its location, never a panic. Time and memory are bounded by the size of the
// input.
//
// The read path never decodes JSON. A stored resource is sent verbatim, and [Splice] cuts a filtered view from it using
// an outline that [AppendOutline] computed at write time.
package fhir
