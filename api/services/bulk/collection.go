package bulk

import (
	"context"
	"crypto/sha256"
	"strings"

	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// maxNameBytes limits the names that clients choose.
const maxNameBytes = 200

// label identifies an item of a collection. If set, its name is unique in any letter case.
type label struct {
	ID   string `json:"id"`
	Name string `json:"name,omitempty"`
}

func (l label) identity() label { return l }

// collection stores each application's groups or measures in the control group. An application's subject has the items
// by ID, their IDs by name, and their count. Every change updates the count, which therefore guards the other records.
type collection[T interface{ identity() label }] struct {
	// noun names an item in errors and in stored subjects.
	noun  string
	items txn.Table[T]
	// limit is the most items of one application, and tooMany the error message for one more.
	limit   int
	tooMany string
}

var (
	itemNames  = txn.Table[string]{ID: record.Groups}
	itemCounts = txn.Table[int]{ID: record.Groups}
)

// isID reports whether text has the form of the ID of a group, a measure or a job.
func isID(text string) bool { return len(text) == 32 && strings.Trim(text, "0123456789abcdef") == "" }

func (c collection[T]) subject(application string) record.Subject {
	sum := sha256.Sum256([]byte(application))
	return record.Subject(record.ControlPrefix + c.noun + "s/" + string(sum[:16]))
}

func (c collection[T]) key(application, rest string) record.Key {
	return c.items.Key(c.subject(application), rest)
}

// nameKey returns the key of the record that maps a name to an ID.
func (c collection[T]) nameKey(application, name string) record.Key {
	sum := sha256.Sum256([]byte(strings.ToLower(strings.TrimSpace(name))))
	return c.key(application, "name/"+string(sum[:]))
}

// count adds to an application's number of items, and enforces the limit.
func (c collection[T]) count(tx *txn.Tx, application string, delta int) error {
	key := c.key(application, "")
	count, _, err := itemCounts.Get(tx, key)
	if count+delta > c.limit {
		return errorCodes.Coded(400, "too-costly", "TOO_MANY_RESULTS", "Too many results", c.tooMany)
	}
	itemCounts.Put(tx, key, count+delta)
	return err
}

// insert stores a new item. It does nothing if the ID exists, because the request is then a retry.
func (c collection[T]) insert(tx *txn.Tx, application string, item T) error {
	l := item.identity()
	key, name := c.key(application, l.ID), c.nameKey(application, l.Name)
	switch {
	case tx.Version(key) != 0:
		return nil
	case tx.Version(name) != 0:
		return errorCodes.Coded(409, "duplicate", "DUPLICATE", "Duplicate", "The application has a "+c.noun+" of this name")
	case l.Name != "":
		itemNames.Put(tx, name, l.ID)
	}
	c.items.Put(tx, key, item)
	return c.count(tx, application, +1)
}

// remove deletes an item and frees its name.
func (c collection[T]) remove(tx *txn.Tx, application, id string) error {
	item, err := c.load(tx, application, id)
	if err != nil {
		return err
	}
	tx.Delete(c.key(application, id))
	if name := item.identity().Name; name != "" {
		tx.Delete(c.nameKey(application, name))
	}
	return c.count(tx, application, -1)
}

func (c collection[T]) load(r record.Reader, application, id string) (item T, err error) {
	if isID(id) {
		item, _, err = c.items.Get(r, c.key(application, id))
	}
	if err == nil && item.identity().ID == "" {
		err = notFound(c.noun)
	}
	return item, err
}

// search visits the item with a name, or every item if the name is empty.
func (c collection[T]) search(r record.Reader, application, name string, visit func(T)) error {
	if name != "" {
		id, version, err := itemNames.Get(r, c.nameKey(application, name))
		if err != nil || version == 0 {
			return err
		}
		item, err := c.load(r, application, id)
		if err == nil {
			visit(item)
		}
		return err
	}
	return c.each(r, application, func(item T, _ uint64) { visit(item) })
}

// newest returns the item that was stored last among those that match, or a 404 error.
func (c collection[T]) newest(r record.Reader, application string, matches func(T) bool) (found T, err error) {
	var latest uint64
	err = c.each(r, application, func(item T, index uint64) {
		if index >= latest && matches(item) {
			found, latest = item, index
		}
	})
	if err == nil && found.identity().ID == "" {
		err = notFound(c.noun)
	}
	return found, err
}

// each visits every item of an application, with the log index at which it was stored.
func (c collection[T]) each(r record.Reader, application string, visit func(item T, index uint64)) error {
	for rec, err := range r.Scan(c.subject(application), c.items.ID) {
		if err != nil {
			return err
		}
		if isID(rec.Key.Rest) {
			item, err := c.items.Value(rec)
			if err != nil {
				return err
			}
			visit(item, rec.Index)
		}
	}
	return nil
}

// requested returns the item in the request's path.
func (c collection[T]) requested(ctx context.Context, store service.Store, req call) (item T, err error) {
	err = store.View(ctx, record.ControlPrefix, func(r record.Reader) error {
		item, err = c.load(r, req.caller.Application, req.Request().Arguments()[0])
		return err
	})
	return item, err
}

// create stores an item for the caller.
func (c collection[T]) create(ctx context.Context, store service.Store, req call, item T) error {
	application := req.caller.Application
	return store.Update(ctx, c.subject(application), func(tx *txn.Tx) error { return c.insert(tx, application, item) })
}

// deleter returns the handler that deletes the item in the request's path.
func (c collection[T]) deleter(env *service.Env) func(context.Context, call) error {
	return func(ctx context.Context, req call) error {
		err := env.Store.Update(ctx, c.subject(req.caller.Application), func(tx *txn.Tx) error {
			return c.remove(tx, req.caller.Application, req.Request().Arguments()[0])
		})
		if err == nil {
			req.Response().Send(204, "", nil)
		}
		return err
	}
}
