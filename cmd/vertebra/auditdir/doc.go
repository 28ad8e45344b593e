// Package auditdir gives a node and the operator's commands access to the audit log in a data directory.
package auditdir
