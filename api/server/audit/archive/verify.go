package archive

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"vertebra/api/server/audit"
	"vertebra/api/server/backend"
	"vertebra/cluster/backup/objstore"
	"vertebra/cluster/base"
	"vertebra/storage/record"
)

// VerifyRequest asks for a check of the replicated log.
type VerifyRequest struct {
	// From and To limit the entries that are read. A zero value means no bound. All links are checked regardless.
	From time.Time `json:"from,omitzero"`
	To   time.Time `json:"to,omitzero"`
	// Ends holds the ends that an earlier check reported, by home. The chains must still contain them.
	Ends map[record.Subject]End `json:"ends,omitempty"`
}

// Period counts some entries, and bounds their times.
type Period struct {
	Entries uint64    `json:"entries"`
	First   time.Time `json:"first,omitzero"`
	Last    time.Time `json:"last,omitzero"`
}

// Add extends p by other.
func (p *Period) Add(other Period) {
	if other.Entries == 0 {
		return
	}
	if p.Entries == 0 || other.First.Before(p.First) {
		p.First = other.First
	}
	if other.Last.After(p.Last) {
		p.Last = other.Last
	}
	p.Entries += other.Entries
}

func periodOf(entries uint64, first, last int64) Period {
	return Period{entries, time.Unix(first, 0).UTC(), time.Unix(last, 0).UTC()}
}

// HomeReport is the result of checking one home. A report without a home comes last, and has the findings that belong
// to none.
type HomeReport struct {
	// Home is a string, because JSON redacts a subject.
	Home string `json:"home,omitempty"`
	// Key verifies the links. It is hexadecimal.
	Key string `json:"key"`
	End End    `json:"end"`
	// Stored and Archived are the sealed entries that were checked, and Expired those that the chain records as expired.
	Stored   Period `json:"stored"`
	Archived Period `json:"archived"`
	Expired  Period `json:"expired"`
	// Unsealed are the entries that are not in the chain yet.
	Unsealed Period `json:"unsealed"`
	// Unsigned are those among all of them that an earlier release wrote.
	Unsigned Period   `json:"unsigned"`
	Findings []string `json:"findings,omitempty"`
	Notes    []string `json:"notes,omitempty"`
	// If set, Error says why the check stopped before its end.
	Error string `json:"error,omitempty"`
}

const (
	// maxFindings limits the findings of a report.
	maxFindings = 1000
	// recordsPerView limits the records that a check reads from one view, and volumesPerView the volumes.
	recordsPerView, volumesPerView = 256, 16
)

// verifier checks one home. The chain may grow meanwhile, so each conclusion is drawn from a single view, or from
// records that never change.
type verifier struct {
	*reader
	HomeReport
	home       record.Subject
	blockJudge blockJudge
	from, to   int64
	// lastIn has the number of the last volume that has moved to each place.
	lastIn map[string]uint64
}

func (c *verifier) found(format string, args ...any) {
	if len(c.Findings) < maxFindings {
		c.Findings = append(c.Findings, fmt.Sprintf(format, args...))
	}
}

// Verify checks the replicated log for changed, removed, moved and inserted entries and objects, and yields a report
// for each home that has or should have any. It returns an error if it cannot read the store or an archive.
func (a *Archive) Verify(ctx context.Context, req VerifyRequest, yield func(HomeReport) error) error {
	homes, err := a.allHomes(ctx)
	if err != nil {
		return err
	}
	r := &reader{Archive: a}
	if r.keys, err = clusterKeys(ctx, a.Cluster); err != nil {
		return err
	}
	newVerifier := func(home record.Subject) *verifier {
		c := &verifier{reader: r, from: req.From.Unix(), to: req.To.Unix(), lastIn: map[string]uint64{}}
		c.home = home
		c.Home = string(home)
		c.Key = hex.EncodeToString(r.keys.Public())
		if req.To.IsZero() {
			c.to = math.MaxInt64
		}
		return c
	}
	anchors, err := a.Cluster.ControlRecords(ctx, record.AuditChains)
	if err != nil {
		return err
	}
	// The list of homes is not trusted alone, because shortening it would hide their chains.
	expected := slices.Concat(homes, slices.Collect(maps.Keys(req.Ends)))
	for _, rec := range anchors {
		if rec.Key.Subject == chainAnchorKey("").Subject {
			expected = append(expected, record.Subject(rec.Key.Rest))
		}
	}
	slices.Sort(expected)
	expected = slices.Compact(expected)
	for _, home := range expected {
		c := newVerifier(home)
		if err := c.checkHome(ctx, req.Ends[home]); err != nil {
			return err
		}
		if c.End.Number == 0 && c.Unsealed.Entries == 0 && len(c.Findings) == 0 {
			continue
		}
		if homes, err = a.allHomes(ctx); err != nil { // homes may have been added
			return err
		}
		if !slices.Contains(homes, home) {
			c.found("the home was removed from the list of homes, so queries omit its entries")
		}
		if err := yield(c.HomeReport); err != nil {
			return err
		}
	}
	c := newVerifier("")
	if err := c.checkStrays(ctx); err != nil {
		return err
	}
	return yield(c.HomeReport)
}

// checkHome checks the blocks before the chain, so that a block which is sealed meanwhile is checked in at least one.
func (c *verifier) checkHome(ctx context.Context, witnessed End) error {
	anchor, err := readJSON[End](ctx, c.Cluster, chainAnchorKey(c.home))
	if err != nil {
		return err
	}
	err = backend.WithView(ctx, c.Cluster, c.home, base.Freshness{}, func(v backend.View) error {
		return c.checkEnds(v, anchor, witnessed)
	})
	if err != nil {
		return err
	}
	if err := c.scan(ctx, record.AuditBlocks, "", c.checkBlock); err != nil {
		return err
	}
	if err := c.checkChain(ctx); err != nil {
		return err
	}
	if err := c.scan(ctx, record.AuditManifests, "", c.checkManifest); err != nil {
		return err
	}
	return c.checkListings(ctx)
}

// checkEnds checks that the chain contains every end that is known, and prepares the judge of blocks.
func (c *verifier) checkEnds(v record.Reader, anchor, witnessed End) error {
	rec, _, err := v.Get(chainKey(c.home, headRest))
	if err != nil {
		return err
	}
	h := decodeOrZero[head](rec.Body)
	for i, end := range []End{h.End, anchor, witnessed} {
		intact, err := end.isIn(v, c.home)
		if err != nil {
			return err
		}
		if !intact {
			source := [...]string{"its head", "the control group", "the witness file"}[i]
			c.found("the end of the chain is missing or was replaced: %s records link %d", source, end.Number)
		}
	}
	for rec, err := range v.ScanFrom(c.home, record.AuditChains, linkKey(c.home, h.Number+1).Rest) {
		if err != nil {
			return err
		}
		if number, isLink := linkNumber(rec.Key.Rest); isLink {
			c.found("link %d follows the head of the chain, which is link %d", number, h.Number)
		}
		break
	}
	first, _, badFirst := v.Get(linkKey(c.home, 1))
	timer, _, badTimer := v.Get(chainKey(c.home, sealRest))
	start, _ := c.keys.OpenLink(c.home, 1, first.Body)
	c.End, c.blockJudge = h.End, blockJudge{c.keys, start.Latest, decodeOrZero[sealProgress](timer.Body).Through}
	return errors.Join(badFirst, badTimer)
}

// scan calls check for the home's records in a table, from a Key.Rest on.
func (c *verifier) scan(
	ctx context.Context, table record.Table, from string, check func(record.Reader, record.Record) error,
) error {
	for more := true; more; {
		more = false
		err := backend.WithView(ctx, c.Cluster, c.home, base.Freshness{}, func(v backend.View) error {
			n := 0
			for rec, err := range v.ScanFrom(c.home, table, from) {
				if n++; err == nil && n > recordsPerView {
					more, from = true, rec.Key.Rest
					return nil
				}
				if err == nil {
					err = check(v, rec)
				}
				if err != nil {
					return err
				}
			}
			return ctx.Err()
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// checkBlock checks a block that is not sealed yet. It does so in any period, because a change could have moved the
// block's times out of the requested one.
func (c *verifier) checkBlock(v record.Reader, rec record.Record) error {
	block, err := audit.DecodeBlock(rec.Body)
	if err != nil || len(block.Lines) == 0 {
		c.found("block %q is corrupt", rec.Key.Rest)
		return nil
	}
	at := block.End().Unix()
	origin, _, err := c.blockJudge.judge(v, rec, at)
	if err != nil && !errors.Is(err, audit.ErrCorrupt) { // checkChain reports a corrupt manifest
		return err
	}
	if origin == audit.OriginForged && err == nil {
		c.found("block %q, which ends at %s, was changed or inserted", rec.Key.Rest, formatTime(at))
	}
	if first := block.Lines[0].Time / 1e6; first <= c.to && at >= c.from {
		entries := periodOf(uint64(len(block.Lines)), first, at)
		c.Unsealed.Add(entries)
		if origin == audit.OriginUnsigned {
			c.Unsigned.Add(entries)
		}
	}
	return nil
}

func formatTime(at int64) string { return time.Unix(at, 0).UTC().Format(time.RFC3339) }

// checkChain checks every link up to the head, and the volumes of the requested period.
func (c *verifier) checkChain(ctx context.Context) error {
	var previous End
	for more := true; more; {
		var volumes []storedVolume
		err := backend.WithView(ctx, c.Cluster, c.home, base.Freshness{}, func(v backend.View) (err error) {
			volumes, more, err = c.nextLinks(v, &previous)
			return err
		})
		for i := 0; i < len(volumes) && err == nil; i++ {
			err = c.checkVolume(ctx, &volumes[i])
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// nextLinks checks some links after previous, which it advances, and returns their volumes. The chain continues from
// each stored link even if that is wrong, so that an alteration is reported once, where it is.
func (c *verifier) nextLinks(v record.Reader, previous *End) (volumes []storedVolume, more bool, err error) {
	links := 0
	for rec, err := range v.ScanFrom(c.home, record.AuditChains, linkKey(c.home, previous.Number+1).Rest) {
		number, isLink := linkNumber(rec.Key.Rest)
		if err != nil || isLink && number > c.End.Number {
			return volumes, false, err
		}
		if !isLink {
			continue
		}
		if links++; links > recordsPerView || len(volumes) == volumesPerView {
			return volumes, true, nil
		}
		l, signed := c.keys.OpenLink(c.home, number, rec.Body)
		if number != previous.Number+1 {
			c.found("links %d to %d were removed", previous.Number+1, number-1)
		} else if signed && previous.Hash != "" && hex.EncodeToString(l.Previous[:]) != previous.Hash {
			c.found("link %d does not follow link %d: one of them is from another history", number, number-1)
		}
		*previous = endOf(number, rec.Body)
		switch {
		case !signed:
			c.found("link %d was changed, moved or inserted", number)
			previous.Hash = ""
		case l.Kind == audit.LinkBreak:
			c.found("at %s the chain was found to have lost its end, which had reached link %d", formatTime(l.Time), l.Target)
		case l.Kind == audit.LinkVolume && l.Earliest <= c.to && l.Latest >= c.from:
			s := storedVolume{link: slices.Clone(rec.Body), Link: l}
			if err := s.readContents(v, c.keys, rec); err != nil {
				return nil, false, err
			}
			volumes = append(volumes, s)
		}
	}
	return volumes, false, nil
}

// checkVolume reports on a volume, and reads its object if it has moved.
func (c *verifier) checkVolume(ctx context.Context, s *storedVolume) (err error) {
	counted := &c.Stored
	switch {
	case s.fault != "":
	case s.state.Expiry != 0:
		c.Expired.Add(periodOf(s.Entries, s.Earliest, s.Latest))
		return nil
	case s.state.Place != "":
		counted = &c.Archived
		if s.fault, err = c.checkObject(ctx, s); err != nil {
			return err
		}
	}
	name := fmt.Sprintf("volume %d (%s to %s)", s.Number, formatTime(s.Earliest), formatTime(s.Latest))
	if s.Forged > 0 {
		c.found("%s: %d blocks had been changed or inserted before they were sealed", name, s.Forged)
	}
	if s.fault != "" {
		c.found("%s: %s", name, s.fault)
		return nil
	}
	counted.Add(periodOf(s.Entries, s.Earliest, s.Latest))
	c.Unsigned.Add(periodOf(s.Unsigned, s.Earliest, s.Latest))
	return nil
}

// checkObject describes what is wrong with a volume's object, if anything.
func (c *verifier) checkObject(ctx context.Context, s *storedVolume) (fault string, err error) {
	if _, known := c.plan.place(s.state.Place); !known {
		if c.plan, err = readJSON[Plan](ctx, c.Cluster, planKey()); err != nil {
			return "", err
		}
	}
	place, known := c.plan.place(s.state.Place)
	if !known {
		return "its archive is not known", nil
	}
	object, err := c.Objects.get(ctx, place, s.state.Object)
	if objstore.IsUnreadable(err) {
		if _, away := c.Objects.reach(ctx, place); away != nil {
			return "", away
		}
		return c.objectFault(ctx, s, place, err)
	}
	if err != nil {
		return "", errAway(place, err)
	}
	link, pages, err := c.keys.OpenObject(object)
	if err != nil || !bytes.Equal(link, s.link) {
		return "the object " + s.state.Object + " was changed or replaced", nil
	}
	return s.checkPages(pages), nil
}

// objectFault describes an unreadable object, unless its volume has expired since its manifest was read.
func (c *verifier) objectFault(ctx context.Context, s *storedVolume, p Place, cause error) (fault string, err error) {
	err = backend.WithView(ctx, c.Cluster, c.home, base.Freshness{}, func(v backend.View) error {
		_, kept, err := v.Get(manifestKey(c.home, s.Latest, s.Number))
		if kept {
			fault = fmt.Sprintf("its object in %s was removed or changed: %v", p.Location, cause)
		}
		return err
	})
	return fault, err
}

// checkManifest checks that a manifest belongs to a link. checkChain compares the contents.
func (c *verifier) checkManifest(v record.Reader, rec record.Record) error {
	latest, number, ok := parseManifestRest(rec.Key.Rest)
	link, _, err := v.Get(linkKey(c.home, number))
	l, _ := audit.DecodeLink(link.Body)
	if !ok || l.Kind != audit.LinkVolume || max(l.Latest, 0) != latest {
		c.found("the manifest %q was inserted, or its link was removed", rec.Key.Rest)
	} else if expired, _ := stateOf(link); expired.Expiry != 0 {
		c.found("volume %d was inserted again after it expired", number)
	}
	if state, _ := stateOf(rec); state.Place != "" {
		c.lastIn[state.Place] = max(c.lastIn[state.Place], number)
	}
	return err
}
