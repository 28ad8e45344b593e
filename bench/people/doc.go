// Package people generates realistic synthetic British patients, with households, twins, name changes, moves, deaths,
// restricted records, and merged or withdrawn numbers.
//
// Patient i depends only on the seed, the density and i, and a [Generator] is immutable. NHS numbers are valid, unique
// below [MaxPeople] and from unissued ranges: the first 900,000 start with 999, the next with 998, and so on down to 900.
// Contact details are fictional: landlines use the unassigned area code 01632, mobiles the range reserved for drama,
// and email addresses the example domains.
//
// The package depends only on api/fhir, so the sandbox, tests and all workloads can share it.
package people
