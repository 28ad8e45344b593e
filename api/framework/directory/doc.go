// Package directory looks up organisations by ODS code, systems by ASID and positions by postcode, and parses the files
// that list them.
//
// The directory is stored in the control group. Every node therefore has a copy, a lookup needs no round trip, and one
// transaction can record both sides of a succession. Services ods and sds write it; any service may read it.
package directory
