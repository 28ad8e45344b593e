// Package invitations stores which categories of invitation a patient declines, and the channel for the others.
//
// An update is stored under the NHS number in its URL. After a merge, the refusals under all of a patient's numbers
// count. The next update lists the versions that it replaces, so it takes effect in one transaction, and each number
// has its own preferences again if the merge is undone. Two concurrent updates under different numbers can both
// succeed. Neither replaces the other, so the refusals of both count.
package invitations
