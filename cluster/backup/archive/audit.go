package archive

import (
	"context"
	"path"

	"vertebra/cluster/backup/objstore"
)

// auditRoot is the folder of all audit objects. It is not a valid cluster ID, so nothing that lists, prunes or deletes
// backups looks inside.
const auditRoot = "audit"

// auditFolder holds objects of the audit log.
type auditFolder struct {
	archive *Archive
	root    string
}

// Audit returns the audit folder with the given ID, without accessing it.
func (a *Archive) Audit(id string) objstore.Folder {
	return auditFolder{a, path.Join(auditRoot, path.Join("/", id))}
}

// path returns an object's full name, which is inside the folder whatever name is.
func (f auditFolder) path(name string) string { return path.Join(f.root, path.Join("/", name)) }

// Put implements objstore.Folder.
func (f auditFolder) Put(ctx context.Context, name string, content []byte) error {
	_, err := f.archive.put(ctx, f.path(name), content)
	return err
}

// Get implements objstore.Folder.
func (f auditFolder) Get(ctx context.Context, name string) ([]byte, error) {
	return f.archive.get(ctx, f.path(name))
}

// List implements objstore.Folder.
func (f auditFolder) List(ctx context.Context, folder string) ([]objstore.Item, error) {
	return f.archive.store.list(ctx, f.path(folder))
}

// Remove implements objstore.Folder.
func (f auditFolder) Remove(ctx context.Context, name string) error {
	return f.archive.store.remove(ctx, f.path(name))
}
