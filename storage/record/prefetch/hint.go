package prefetch

import (
	"cmp"
	"context"
	"slices"

	"vertebra/storage/record"
)

// Hint lists records of the subject for which a view is opened. It must not be modified once it is in use.
//
// A hint also declares that the reader needs no other subject. Its view then waits for no write to another subject, and
// fails to read one for which a write is pending.
type Hint struct {
	// Keys are single records. Their Subject is ignored.
	Keys []record.Key
	// Tables are fetched whole. That is more expensive than a key, because a scan bypasses the read cache.
	Tables []record.Table
	// If set, the records of Selection are fetched.
	Selection *record.Selection
	// Links are records whose keys depend on the others.
	Links []Link
	// OnlyKeys means that a view waits only for the writes to Keys, which suits a subject that is always being written. It
	// fails to read any other record of a subject for which a write is pending.
	OnlyKeys bool
	// RejectsRepeats means that a transaction function fails once its request has been applied, as it does if the
	// request names the version to replace. The request's stored outcome is then read only after a failure.
	RejectsRepeats bool
}

// Link names one record for each record that the rest of a hint fetches from the table From.
type Link struct {
	From record.Table
	// The linked record is in the table To. Its Rest is that of the first record, followed by Suffix. If Member is set,
	// that string member of the first record's JSON body replaces its Rest.
	To             record.Table
	Member, Suffix string
}

// Join returns a hint for the records of both, or nil if either is nil. It keeps only one selection.
func Join(a, b *Hint) *Hint {
	if a == nil || b == nil {
		return nil
	}
	return &Hint{
		Keys: slices.Concat(a.Keys, b.Keys), Tables: slices.Concat(a.Tables, b.Tables),
		Selection: cmp.Or(a.Selection, b.Selection), Links: slices.Concat(a.Links, b.Links),
	}
}

type contextKey struct{}

// With returns a context whose views and transactions use h. If h is nil, they fetch all the subject's records.
func With(ctx context.Context, h *Hint) context.Context {
	return context.WithValue(ctx, contextKey{}, h)
}

// From returns the context's hint, or nil.
func From(ctx context.Context) *Hint {
	h, _ := ctx.Value(contextKey{}).(*Hint)
	return h
}
