// Package bulk implements FHIR Bulk Data exports, identified or pseudonymised, as well as groups, the $call operation,
// which invites a group's members, and clinical audits. See docs/services/exports.md and docs/services/audits.md for the
// API, and DESIGN.md for the invariants.
//
// Exports, calls and audits are jobs. A job is a record in the control group, whose leader runs it in time slices
// (turns):
//
//  1. Scan the job's snapshot from its cursor.
//  2. Evaluate each patient once, and select the requested resources.
//  3. Store them in compressed pieces, and record the export's members.
//  4. Commit the turn's segments and the new cursor in one transaction.
//
// Only the last step has a visible effect, so an interrupted turn is simply repeated. A file is a list of segments of
// one type, and is assembled during the download. An audit stores counts instead of resources: see counter.
package bulk
