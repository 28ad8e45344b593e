// Package proxies stores the roles that let one person, the proxy, act for a patient. A role is a FHIR Consent under
// the patient's NHS number, and a posting leads to it from the proxy's.
//
// Invariants:
//
//   - Access never depends on a timer. Whether a role is in force follows from the role, the patient's record and the
//     time, and the server asks for every request. Timers only bring the stored status up to date.
//   - A role stays under the numbers for which it was created, so undoing a merge restores the earlier access. Readers
//     follow the merges of both people.
//   - Every change emits its signal in the same transaction.
//   - A restricted patient's roles are invisible, and no response depends on that patient's practice. They can
//     still be revoked.
package proxies
