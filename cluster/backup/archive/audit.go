package archive

import (
	"context"
	"path"
)

// auditRoot is the folder of all audit objects. It is not a valid cluster ID, so nothing that lists, prunes or deletes
// backups looks inside.
const auditRoot = "audit"

// AuditFolder holds objects of the audit log. Their names are relative to it, and their contents are opaque.
type AuditFolder struct {
	archive *Archive
	root    string
}

// Audit returns the audit folder with the given ID, without accessing it.
func (a *Archive) Audit(id string) AuditFolder {
	return AuditFolder{a, path.Join(auditRoot, path.Join("/", id))}
}

// path returns an object's full name, which is inside the folder whatever name is.
func (f AuditFolder) path(name string) string { return path.Join(f.root, path.Join("/", name)) }

// Put creates an object. It also succeeds if the object exists with the same content.
func (f AuditFolder) Put(ctx context.Context, name string, content []byte) error {
	_, err := f.archive.put(ctx, f.path(name), content)
	return err
}

// Get reads an object.
func (f AuditFolder) Get(ctx context.Context, name string) ([]byte, error) {
	return f.archive.get(ctx, f.path(name))
}

// List returns the direct children of a folder, in order.
func (f AuditFolder) List(ctx context.Context, folder string) ([]Item, error) {
	return f.archive.store.list(ctx, f.path(folder))
}

// Remove deletes an object, if it exists.
func (f AuditFolder) Remove(ctx context.Context, name string) error {
	return f.archive.store.remove(ctx, f.path(name))
}
