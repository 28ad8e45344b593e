package archive

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"vertebra/api/server/audit"
	"vertebra/api/server/backend"
	"vertebra/cluster/base"
	"vertebra/storage/record"
)

const (
	// searchBytes limits the decompressed pages of one search, and pageAllowance is added for each home, of which even the
	// shortest range needs a page. searchManifests limits the manifests that one search of a long range passes.
	searchBytes, pageAllowance, searchManifests = 16 << 20, 64 << 10, 2000
	// cacheBytes limits the objects that one query keeps.
	cacheBytes = 64 << 20
	// parallelObjects is the number of objects that a query reads at once.
	parallelObjects = 8
)

// volume is a decoded manifest record. It stays valid after its view is closed.
type volume struct {
	home     record.Subject
	number   uint64
	state    volumeState
	manifest audit.Manifest
}

// volumesWithin yields the volumes of a home that may have blocks which end in [from, to], in Unix seconds.
func volumesWithin(v record.Reader, home record.Subject, from, to int64) iter.Seq2[*volume, error] {
	return func(yield func(*volume, error) bool) {
		for rec, err := range v.ScanFrom(home, record.AuditManifests, manifestKey(home, from, 0).Rest) {
			if err != nil {
				yield(nil, err)
				return
			}
			latest, number, ok := parseManifestRest(rec.Key.Rest)
			if ok && latest/audit.VolumeSpan > to/audit.VolumeSpan {
				return
			}
			state, badState := stateOf(rec)
			manifest, badManifest := audit.DecodeManifest(slices.Clone(rec.Body))
			if !ok || badState != nil || badManifest != nil {
				yield(nil, fmt.Errorf("archive: a manifest of %s: %w", home, audit.ErrCorrupt))
				return
			}
			if !yield(&volume{home, number, state, manifest}, nil) {
				return
			}
		}
	}
}

// pageRef refers to a page of a volume.
type pageRef struct {
	*volume
	page int
	// data holds the page's stored bytes once they have been read.
	data []byte
}

// load reads the page if it is in the store. v must be the view in which its manifest was read.
func (p *pageRef) load(v record.Reader) error {
	if p.state.Place != "" {
		return nil
	}
	rec, _, err := v.Get(pageKey(p.home, p.number, p.page))
	p.data = slices.Clone(rec.Body) // a missing page fails its hash
	return err
}

// volumeFinder finds the pages of one home's sealed blocks in one view.
type volumeFinder struct {
	view record.Reader
	home record.Subject
	// last is the volume of the previous block, which often has the next one too.
	last *volume
}

func newVolumeFinder(v record.Reader, home record.Subject) *volumeFinder {
	return &volumeFinder{view: v, home: home}
}

// find returns the page that has a block, or false if no volume has it.
func (f *volumeFinder) find(b audit.FoundBlock) (pageRef, bool, error) {
	fingerprint := audit.FingerprintOf(b.Key.Rest, b.Time)
	has := func(p audit.Page) bool { return p.First <= b.Time && b.Time <= p.Last && p.HasBlock(fingerprint) }
	if f.last != nil {
		if i := slices.IndexFunc(f.last.manifest, has); i >= 0 {
			return pageRef{volume: f.last, page: i}, true, nil
		}
	}
	for each, err := range volumesWithin(f.view, f.home, b.Time, b.Time) {
		if err != nil {
			return pageRef{}, false, err
		}
		if i := slices.IndexFunc(each.manifest, has); i >= 0 {
			f.last = each
			return pageRef{volume: each, page: i}, true, nil
		}
	}
	return pageRef{}, false, nil
}

// reader runs one query. It is used by one goroutine.
type reader struct {
	*Archive
	// keys and plan are read when the first object is needed.
	keys *audit.Keys
	plan Plan
	// objects holds the pages of recently read objects by name, and cached their total size.
	objects map[string][][]byte
	cached  int
}

// fetch reads the pages that have moved. If it cannot read one, the query fails.
func (r *reader) fetch(ctx context.Context, pages []pageRef) error {
	if r.objects == nil || r.cached > cacheBytes {
		r.objects, r.cached = map[string][][]byte{}, 0
	}
	needed := map[volumeState]bool{}
	for _, p := range pages {
		if p.state.Place != "" && r.objects[p.state.Object] == nil {
			needed[p.state] = true
		}
	}
	if len(needed) > 0 {
		if err := r.readObjects(ctx, needed); err != nil {
			return err
		}
	}
	for i, p := range pages {
		if object := r.objects[p.state.Object]; p.page < len(object) {
			pages[i].data = object[p.page]
		}
	}
	return nil
}

// readObjects adds objects to the cache.
func (r *reader) readObjects(ctx context.Context, needed map[volumeState]bool) (err error) {
	for state := range needed {
		if _, known := r.plan.place(state.Place); known {
			continue
		}
		if r.keys, err = clusterKeys(ctx, r.Cluster); err != nil {
			return err
		}
		if r.plan, err = readJSON[Plan](ctx, r.Cluster, planKey()); err != nil {
			return err
		}
		break
	}
	var mu sync.Mutex
	group, running := errgroup.WithContext(ctx)
	group.SetLimit(parallelObjects)
	for state := range needed {
		group.Go(func() error {
			pages, err := r.readObject(running, state)
			mu.Lock()
			defer mu.Unlock()
			r.objects[state.Object] = pages
			for _, page := range pages {
				r.cached += len(page)
			}
			return err
		})
	}
	return group.Wait()
}

// readObject returns the pages of an object. It may be called concurrently.
func (r *reader) readObject(ctx context.Context, state volumeState) (pages [][]byte, err error) {
	place, known := r.plan.place(state.Place)
	if !known || r.Objects == nil {
		return nil, errUnavailable()
	}
	pages, err = r.Objects.readPages(ctx, r.keys, place, state.Object)
	switch {
	case err == nil:
		r.Objects.clear(place.ID)
		return pages, nil
	case errors.Is(ctx.Err(), context.Canceled):
		return nil, ctx.Err()
	case isLost(err):
		// If the marker is there, this one object is lost, and reading others must not clear the warning.
		if _, away := r.Objects.reach(ctx, place); away == nil {
			r.Objects.warnUnreadable(place.ID+separator+"object", place, err)
		}
	default:
		r.Objects.warnUnreadable(place.ID, place, err)
	}
	return nil, errUnavailable()
}

// open returns the blocks of a page that has been loaded or fetched.
func (p *pageRef) open() ([]audit.SealedBlock, error) {
	blocks, err := p.manifest[p.page].Open(p.data)
	if err != nil {
		return nil, fmt.Errorf("archive: page %d of volume %d of %s: %w", p.page, p.number, p.home, err)
	}
	return blocks, nil
}

// sealedWithin returns the sealed blocks of some homes that end in [from, to] and match q. It returns
// base.ErrTooBroad if they need too much memory, and the range can be divided.
func (r *reader) sealedWithin(
	ctx context.Context, homes []record.Subject, q *audit.Query, from, to time.Time,
) (blocks []audit.FoundBlock, err error) {
	pages, err := r.pagesWithin(ctx, homes, q, from, to)
	if err != nil {
		return nil, err
	}
	if err := r.fetch(ctx, pages); err != nil {
		return nil, err
	}
	for _, p := range pages {
		sealed, err := p.open()
		if err != nil {
			return nil, err
		}
		for i, s := range sealed {
			if s.Time >= from.Unix() && s.Time <= to.Unix() && s.MayMatch(q) {
				key := record.Key{Subject: p.home, Table: record.AuditBlocks, Rest: s.Rest}
				blocks = append(blocks, audit.FoundBlock{Key: key, Time: s.Time, Sealed: &sealed[i]})
			}
		}
	}
	return blocks, nil
}

// pagesWithin lists the pages for sealedWithin, and loads those that are in the store.
func (r *reader) pagesWithin(
	ctx context.Context, homes []record.Subject, q *audit.Query, from, to time.Time,
) (pages []pageRef, err error) {
	size, manifests := 0, 0
	tooBroad := func() bool {
		return size > searchBytes+len(homes)*pageAllowance && to.Sub(from) > shortestSpan ||
			manifests > searchManifests && to.Sub(from) > audit.VolumeSpan*time.Second
	}
	add := func(v record.Reader, each *volume) error {
		for i, p := range each.manifest {
			if p.Last < from.Unix() || p.First > to.Unix() || q.User != "" && !p.MayHaveUser(q.User) {
				continue
			}
			pages, size = append(pages, pageRef{volume: each, page: i}), size+p.Bytes
			if err := pages[len(pages)-1].load(v); err != nil {
				return err
			}
		}
		return nil
	}
	for _, home := range homes {
		err := backend.WithView(ctx, r.Cluster, home, base.Freshness{}, func(v backend.View) error {
			for each, err := range volumesWithin(v, home, from.Unix(), to.Unix()) {
				if err == nil {
					err = add(v, each)
				}
				manifests++
				if err == nil && tooBroad() {
					err = base.ErrTooBroad
				}
				if err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	return pages, nil
}

// readBlocks returns some blocks of one home, from the store or from their volumes. An expired block is empty.
func (r *reader) readBlocks(ctx context.Context, found []audit.FoundBlock) ([]audit.Block, error) {
	blocks := make([]audit.Block, len(found))
	var pages []pageRef
	var places []int // in found, for each page
	read := func(v backend.View) error {
		finder := newVolumeFinder(v, found[0].Key.Subject)
		for i, b := range found {
			if b.Sealed != nil {
				continue
			}
			rec, stored, err := v.Get(b.Key)
			if stored {
				blocks[i], err = audit.DecodeBlock(rec.Body)
			}
			if err != nil {
				return err
			}
			if stored && blocks[i].End().Unix() == b.Time {
				continue
			}
			blocks[i] = audit.Block{} // a log that was lost may have reused the key
			page, sealed, err := finder.find(b)
			if sealed {
				err = page.load(v)
				pages, places = append(pages, page), append(places, i)
			}
			if err != nil {
				return err
			}
		}
		return nil
	}
	if slices.ContainsFunc(found, func(b audit.FoundBlock) bool { return b.Sealed == nil }) {
		if err := backend.WithView(ctx, r.Cluster, found[0].Key.Subject, base.Freshness{}, read); err != nil {
			return nil, err
		}
	}
	found, err := r.unseal(ctx, slices.Clone(found), pages, places)
	for i, b := range found {
		if b.Sealed != nil && err == nil {
			blocks[i], err = b.Sealed.Decode()
		}
	}
	return blocks, err
}

// unseal sets Sealed in found[places[i]] from pages[i], and returns found.
func (r *reader) unseal(
	ctx context.Context, found []audit.FoundBlock, pages []pageRef, places []int,
) ([]audit.FoundBlock, error) {
	if err := r.fetch(ctx, pages); err != nil {
		return nil, err
	}
	var sealed []audit.SealedBlock
	for i, p := range pages {
		if i == 0 || p.number != pages[i-1].number || p.page != pages[i-1].page {
			var err error
			if sealed, err = p.open(); err != nil {
				return nil, err
			}
		}
		b := &found[places[i]]
		at := slices.IndexFunc(sealed, func(s audit.SealedBlock) bool { return s.Time == b.Time && s.Rest == b.Key.Rest })
		if at >= 0 {
			b.Sealed = &sealed[at]
		} else if err := r.unsealFromAnyPage(ctx, b); err != nil {
			return nil, err
		}
	}
	return found, nil
}

// unsealFromAnyPage sets b.Sealed if the first page with its fingerprint has another block. Two copies of a log can each
// ship a block with the same fingerprint.
func (r *reader) unsealFromAnyPage(ctx context.Context, b *audit.FoundBlock) error {
	end := time.Unix(b.Time, 0)
	blocks, err := r.sealedWithin(ctx, []record.Subject{b.Key.Subject}, &audit.Query{}, end, end)
	if err != nil {
		return err
	}
	at := slices.IndexFunc(blocks, func(other audit.FoundBlock) bool { return other.Key == b.Key })
	if at < 0 {
		return fmt.Errorf("archive: the volumes of %s lack a block: %w", b.Key.Subject, audit.ErrCorrupt)
	}
	b.Sealed = blocks[at].Sealed
	return nil
}
