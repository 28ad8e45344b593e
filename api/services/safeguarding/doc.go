// Package safeguarding implements Child Protection Information Sharing. Local authorities upload the plans of children
// who are looked after or under protection. Clinicians query them, and a query from unscheduled care is reported to
// each authority that holds a plan.
//
// Invariants:
//
//   - An access and the event that notifies the authorities are written in one transaction. A retry repeats neither.
//   - The event contains everything that its notifications need, so every delivery attempt is identical.
//   - Nothing is stored about a patient without a plan. Otherwise one record holds the latest 25 accesses.
//   - A plan belongs to one authority, and no other authority can end or hide it.
//
// A merge does not move plans, so a query covers every NHS number that the patient has had, and each authority is
// notified under the number that it knows. A plan that is held under two numbers is returned twice, until its authority
// uploads it again under either. That upload lists the versions that it replaces and leaves them unchanged, so they
// count again if the merge is undone. Of two concurrent uploads under different numbers, both count.
package safeguarding
