// Package invitations stores which categories of invitation a patient declines, and the channel for the others.
//
// Preferences are written only under the surviving NHS number. After a merge, the refusals under all of a patient's
// numbers count. The next update lists the versions that it replaces, so it takes effect in one transaction, and the
// other numbers' preferences still exist if the merge is undone.
package invitations
