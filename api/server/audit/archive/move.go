package archive

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"time"

	"vertebra/api/framework/txn"
	"vertebra/api/server/audit"
	"vertebra/api/server/backend"
	"vertebra/cluster/background"
	"vertebra/cluster/base"
	"vertebra/cluster/placement"
	"vertebra/storage/record"
)

const (
	// moveLinks limits the links of one step, and moveTime the time after which it starts no further upload.
	moveLinks, moveTime = 256, 5 * time.Second
	// expiryMargin is the time before its expiry in which a volume no longer moves, because its object could be written
	// after it should have been deleted.
	expiryMargin = time.Hour
	// suspendedWarning is the key of the warning about a restored cluster.
	suspendedWarning = "suspended"
)

// moveProgress is the body of a home's moving timer.
type moveProgress struct {
	// Through is the number of the last link that needs no further moving.
	Through uint64        `json:"through"`
	Watch   watchProgress `json:"watch,omitzero"`
}

// move moves a home's next volumes. It reads the archive even if there are none, so that the status reports its
// absence.
func (k *Keeper) move(ctx context.Context, home record.Subject, p *moveProgress) (more bool, err error) {
	plan, err := readJSON[Plan](ctx, k.Cluster, planKey())
	if err != nil {
		return false, err
	}
	place, moving := plan.place(plan.Current)
	if !moving {
		k.Objects.clear(suspendedWarning)
		return false, nil
	}
	id, err := k.Objects.Destinations.ClusterID(ctx)
	if err != nil {
		return false, err
	}
	if id != place.Cluster { // a trial restore must not write to the live cluster's archive
		k.Objects.warn(suspendedWarning, placement.Note, "old audit entries have not moved to the archive since this "+
			"cluster was restored: run vertebra audit archive LOCATION")
		return false, nil
	}
	k.Objects.clear(suspendedWarning)
	waiting := background.Waiting(ctx)
	_, err = k.Objects.reach(ctx, place)
	waiting.Done()
	if err != nil {
		return false, err
	}
	keys, err := clusterKeys(ctx, k.Cluster)
	if err != nil {
		return false, err
	}
	period, err := k.period(ctx)
	if err != nil {
		return false, err
	}
	for began, n := time.Now(), 0; n < moveLinks && time.Since(began) < moveTime; n++ {
		var next storedVolume
		err := backend.WithView(ctx, k.Cluster, home, base.Freshness{}, func(v backend.View) (err error) {
			next, err = readVolume(v, keys, home, p.Through+1)
			return err
		})
		now := k.Cluster.Now()
		newest := now.Add(-k.Objects.Speedup.shorten(plan.After)).Unix()
		if err != nil || next.link == nil || next.Kind == audit.LinkVolume && next.Latest > newest {
			return false, err
		}
		switch {
		case next.fault != "": // it stays in the store as evidence, and must not delay the later volumes
			k.Log.Error("an audit volume has been altered; run vertebra audit verify --cluster",
				"home", home, "link", p.Through+1, "finding", next.fault)
		case next.pages != nil && expiryOf(next.Link, period).After(now.Add(expiryMargin)):
			if err := k.moveVolume(ctx, keys, home, place, &next); err != nil {
				return false, err
			}
		}
		p.Through++
	}
	return true, nil
}

// moveVolume uploads a volume's pages, and then deletes them from the store.
func (k *Keeper) moveVolume(
	ctx context.Context, keys *audit.Keys, home record.Subject, p Place, v *storedVolume,
) error {
	object, err := keys.SealObject(v.link, v.pages)
	if err != nil {
		return err
	}
	state := volumeState{Place: p.ID, Object: objectName(home, v.Number, v.link)}
	if err := k.Objects.upload(ctx, p, state.Object, object); err != nil {
		return archiveError{err}
	}
	return backend.Update(ctx, k.Cluster, home, func(tx *txn.Tx) error {
		rec, found, err := tx.Get(manifestKey(home, v.Latest, v.Number))
		if err != nil || !found || len(rec.Attributes) > 0 { // another leader was first
			return err
		}
		for i := range v.pages {
			tx.BlindDelete(pageKey(home, v.Number, i))
		}
		return putState(tx, rec, state)
	})
}

// upload writes an object and reads it back. It then reads the marker, because a write also succeeds in the empty
// directory that remains when an archive is unmounted.
func (o *Objects) upload(ctx context.Context, p Place, name string, object []byte) error {
	defer background.Waiting(ctx).Done()
	folder, err := o.open(p)
	if err != nil {
		return err
	}
	if err := folder.Put(ctx, name, object); err != nil {
		return err
	}
	stored, err := folder.Get(ctx, name)
	if err != nil {
		return fmt.Errorf("reading back: %w", err)
	}
	if !bytes.Equal(stored, object) {
		return fmt.Errorf("reading back %s: %w", name, audit.ErrCorrupt)
	}
	_, err = o.reach(ctx, p)
	return err
}

// storedVolume is what the store has for one link of a chain.
type storedVolume struct {
	// link is the encoded link, or nil beyond the end of the chain. Link is zero unless it is genuine.
	link []byte
	audit.Link
	state    volumeState
	manifest audit.Manifest
	// pages is nil unless the volume is in the store. They are intact unless fault is set.
	pages [][]byte
	// fault describes the first alteration that was found.
	fault string
}

// readVolume reads a link and, if it seals a volume, checks what the store has of that.
func readVolume(v record.Reader, keys *audit.Keys, home record.Subject, number uint64) (s storedVolume, err error) {
	rec, found, err := v.Get(linkKey(home, number))
	if err != nil {
		return s, err
	}
	if !found {
		h, _, _, err := backend.Read[head](v, chainKey(home, headRest))
		if number <= h.Number {
			s.link, s.fault = []byte{}, "the link was removed"
		}
		return s, err
	}
	s.link = append([]byte{}, rec.Body...)
	var signed bool
	if s.Link, signed = keys.OpenLink(home, number, s.link); !signed {
		s.fault = "the link was changed, moved or inserted"
	}
	if s.Kind != audit.LinkVolume {
		return s, nil
	}
	return s, s.readContents(v, keys, rec)
}

// readContents reads and checks the volume of a genuine link.
func (s *storedVolume) readContents(v record.Reader, keys *audit.Keys, link record.Record) error {
	home := link.Key.Subject
	rec, found, err := v.Get(manifestKey(home, s.Latest, s.Number))
	if err != nil {
		return err
	}
	if !found {
		s.state, _ = stateOf(link) // a corrupt state names no expiry
		rec, _, err := v.Get(linkKey(home, s.state.Expiry))
		expiry, _ := keys.OpenLink(home, s.state.Expiry, rec.Body)
		if expiry.Kind != audit.LinkExpiry || expiry.Target != s.Number || expiry.Time < s.Expires {
			s.fault = "the volume was removed before it expired"
		}
		return err
	}
	s.state, err = stateOf(rec)
	if err != nil || sha256.Sum256(rec.Body) != s.Manifest || s.state.Expiry != 0 ||
		s.state.Place != "" && s.state.Object != objectName(home, s.Number, s.link) {
		s.fault = "the volume's manifest was changed"
		return nil
	}
	if s.manifest, err = audit.DecodeManifest(slices.Clone(rec.Body)); err != nil || s.state.Place != "" {
		return err
	}
	pages := make([][]byte, len(s.manifest))
	for i := range pages {
		rec, _, err := v.Get(pageKey(home, s.Number, i))
		if err != nil {
			return err
		}
		pages[i] = slices.Clone(rec.Body)
	}
	s.pages, s.fault = pages, s.checkPages(pages)
	return nil
}

// checkPages describes the first difference between pages and the manifest, if there is one.
func (s *storedVolume) checkPages(pages [][]byte) string {
	if len(pages) != len(s.manifest) {
		return "pages were removed or inserted"
	}
	for i, page := range pages {
		if len(page) == 0 {
			return fmt.Sprintf("page %d was removed", i)
		}
		if sha256.Sum256(page) != s.manifest[i].Hash {
			return fmt.Sprintf("entries in page %d were changed, removed, moved or inserted", i)
		}
	}
	return ""
}
