// Package identity keeps one patient's records straight through merges, mistakes, deaths and a new identity.
//
// It has two parts. The coordinator watches every write of a Patient, whichever service or load made it, and applies
// the [service.LifeEvents] that each kind of record declares. The back office's API merges, unmerges, restricts and
// invalidates NHS numbers, and gives a patient a new identity.
package identity
