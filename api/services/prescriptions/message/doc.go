// Package message is how prescriptions are spoken of in FHIR R4 (services contract,
// section 2): what arrives is read into the commands of package prescriptions once it
// is right by itself, and what those decide is written as clients get it.
//
// It is pure: no clock, no randomness, no I/O. The errors of its parsers are *fhir.Issue.
// Parsers are safe for concurrent use and do work bounded by the length of what they read.
package message
