// Package profile describes a benchmark that has been prepared on a running cluster, and registers and signs in its
// callers.
//
// A [Profile] is all that a load generator needs besides addresses and certificates. It contains a private key whose
// callers can read and change every patient, so it is a secret until [Profile.Unregister] has run. Each registration
// has the profile's random ID in its name, so it cannot replace one that an operator made.
package profile
