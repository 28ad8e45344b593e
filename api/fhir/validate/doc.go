// Package validate checks FHIR resources against HL7's definitions, which package schema holds as tables.
//
// A service declares its [Rules] once and calls [Rules.Check] on the parsed body of each write, after its own checks of
// the body and before it looks anything up. Stored records are never checked. Tests call [JSON] to check a response
// or an exported resource.
//
// Check walks the value once and applies these rules:
//
//   - Every field is defined by its type, has the right JSON type and cardinality, and is not null, "" or {}. A choice
//     has one form. An empty list is allowed and counts as missing.
//   - Every primitive has the format of its type, and no Period ends before it starts.
//   - Mandatory fields are present, and codes with a required binding are in their value set.
//   - A local reference ("#id") names a contained resource, and the references that readers depend on resolve within
//     their Bundle.
//   - All NHS numbers that identify the subject are the same.
//   - Amounts are not negative.
//   - No narrative has active content, such as a script.
//
// FHIR's other invariants, profiles and terminologies are not evaluated.
//
// Each fault names the [Rule] that it breaks. Most rules protect the patient. The few rules of form can be overridden for
// one application: the server then calls [Faults.Repair] on the body of a rejected write, and handles the corrected body
// as if the client had sent it. The national rules are only named here: their services evaluate them.
//
// The work is linear in the size of the value and stops after [MaxFaults] faults. A path is formatted only for a fault.
// A fault never quotes a value from the resource, so it cannot disclose an NHS number. All functions are safe for
// concurrent use, and only the three whose names start with Drop change their argument.
package validate
