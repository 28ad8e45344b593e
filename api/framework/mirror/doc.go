// Package mirror keeps in-memory indexes of tables in the control group, which every node replicates.
//
// A service declares a [Mirror] in service.Storage, and reads it through service.Env.Mirrored. Each node builds it from
// the table at startup, and updates it as it applies the log. Nothing is stored, so a mirror needs no backfill, and
// includes whatever any release has written.
package mirror
