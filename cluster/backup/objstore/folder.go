package objstore

import "context"

// Item is an object or a folder in a listing.
type Item struct {
	// Name is relative to the listed folder.
	Name   string
	Bytes  int64
	Folder bool
}

// Folder holds opaque objects, under names that are relative to it. It is safe for concurrent use.
type Folder interface {
	// Put creates an object. It also succeeds if the object exists with the same content.
	Put(ctx context.Context, name string, content []byte) error
	// Get reads an object.
	Get(ctx context.Context, name string) ([]byte, error)
	// List returns the direct children of a folder, in order.
	List(ctx context.Context, folder string) ([]Item, error)
	// Remove deletes an object, if it exists.
	Remove(ctx context.Context, name string) error
}
