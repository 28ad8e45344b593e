// Package directory looks up organisations by ODS code and systems by ASID, and parses the rows of the public ODS files.
//
// The directory is stored in the control group. Every node therefore has a copy, a lookup needs no round trip, and one
// transaction can record both sides of a succession. Services ods and sds write it; any service may read it.
package directory
