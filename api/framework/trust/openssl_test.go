package trust_test

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"vertebra/api/framework/trust"
	"vertebra/api/framework/trust/trusttest"
	"vertebra/lab/property"
	"vertebra/lab/testenv"
)

// No card that OpenSSL rejects is trusted, and no card that it accepts is rejected, apart from the differences that the
// manual explains.
func TestVerdictsAgreeWithOpenSSL(t *testing.T) {
	version, _ := exec.Command("openssl", "version").Output() // an error leaves it empty
	if !strings.HasPrefix(string(version), "OpenSSL") {
		t.Skip("OpenSSL is not installed")
	}
	seen := map[string]int{}
	for i := range uint64(testenv.Size(12, 500)) {
		seed := property.Seed() + i
		w := newWorld(rand.New(rand.NewPCG(seed, 0)))
		var node trusttest.Node
		if err := node.Install(slices.Concat([]*trusttest.Holder{w.root}, w.issuing), w.lists...); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		for j, faults := range w.askOpenSSL(t) {
			card := w.cards[j]
			verdict := node.Current().Judge(card.Certificate, day(0), day(0))
			outcome := card.compare(verdict, faults)
			if outcome == "" {
				t.Errorf("seed %d, card %d: the verdict is %+v, but OpenSSL finds %v, for %v in %v",
					seed, j, verdict, faults, card.points, card.scopes)
			}
			seen[outcome]++
		}
	}
	t.Log(seen)
	for _, reason := range []trust.Reason{trust.Covered, trust.Listed, trust.NoList, trust.NoCA} {
		if seen["both: "+string(reason)] == 0 {
			t.Errorf("no card is %s: the test covers too little", reason)
		}
	}
}

// fault is an error of OpenSSL, at a depth in the chain.
type fault struct{ code, depth int }

// Some of OpenSSL's error codes, and the depth of the root.
const (
	listExpired = 12
	revokedCard = 23
	rootDepth   = 2
)

// compare names the agreement or the known difference between a verdict and OpenSSL's faults, or else returns "".
func (c *generatedCard) compare(verdict trust.Verdict, faults []fault) string {
	isTrusted := verdict.Status == trust.Trusted
	if isTrusted == (len(faults) == 0) {
		return "both: " + string(verdict.Reason)
	}
	if !isTrusted {
		switch {
		case verdict.Reason == trust.Listed && c.isListed:
			return "stricter: an entry counts in any list"
		case verdict.Reason == trust.NoList && c.hasEarlierKey:
			return "stricter: an earlier key does not vouch"
		}
		return ""
	}
	// OpenSSL continues after an overdue list, and checks the root last.
	faults = slices.DeleteFunc(slices.Clone(faults), func(f fault) bool { return f.code == listExpired })
	switch {
	case len(faults) == 0:
		return "laxer: an overdue list applies"
	case faults[0].depth == rootDepth:
		return "laxer: a root needs no list about itself"
	case faults[0].code != revokedCard && faults[0].depth == 0 && slices.ContainsFunc(c.scopes, c.isLimitedByFirstPoint):
		return "laxer: a card's first point does not limit a list"
	}
	return ""
}

// world is a root with some issuing CAs, their cards and their lists.
type world struct {
	rng     *rand.Rand
	root    *trusttest.Holder
	issuing []*trusttest.Holder
	cards   []*generatedCard
	lists   [][]byte
}

// generatedCard is a card with the facts that explain a difference from OpenSSL.
type generatedCard struct {
	*trusttest.Holder
	// isListed is set if a list revokes or suspends it.
	isListed bool
	// hasEarlierKey is set if its CA had another key before.
	hasEarlierKey bool
	// points holds its distribution points, and scopes those of its CA's lists.
	points, scopes []trusttest.Scope
}

// isLimitedByFirstPoint reports whether OpenSSL uses a list for fewer reasons than RFC 5280 does. It takes those of the
// first point that fits, even if another fits too, or the list names no point.
func (c *generatedCard) isLimitedByFirstPoint(list trusttest.Scope) bool {
	namesNoPoint := list.URL == "" && list.Directory == ""
	fitting := slices.DeleteFunc(slices.Clone(c.points), func(p trusttest.Scope) bool {
		hasURL := p.URL != "" && p.URL == list.URL
		hasDirectory := p.Directory != "" && strings.EqualFold(p.Directory, list.Directory)
		return !namesNoPoint && !hasURL && !hasDirectory
	})
	if len(fitting) == 0 || fitting[0].Reasons == nil {
		return false
	}
	return namesNoPoint || len(fitting) > 1
}

func pick[T any](rng *rand.Rand, from ...T) T { return from[rng.IntN(len(from))] }

func (w *world) oneIn(n int) bool { return w.rng.IntN(n) == 0 }

func newWorld(rng *rand.Rand) *world {
	w := &world{rng: rng, root: caForm("Root").IssuedBy(nil)}
	var revokedCAs []trusttest.Entry
	for i := range 3 {
		form := caForm(fmt.Sprint("Cards ", i))
		keys := []*trusttest.Holder{form.IssuedBy(w.root)}
		if w.oneIn(3) {
			form.From = day(-200)
			keys = append(keys, form.IssuedBy(w.root))
		}
		cards := w.issueCards(keys)
		if w.oneIn(10) {
			continue // the node does not know this CA
		}
		for _, key := range keys {
			w.issuing = append(w.issuing, key)
			w.publish(key, cards)
			if w.oneIn(12) {
				reason := pick(rng, trusttest.CACompromise, trusttest.Left, trusttest.Hold)
				revokedCAs = append(revokedCAs, trusttest.Entry{Of: key, Reason: reason})
			}
		}
	}
	if !w.oneIn(12) {
		list := w.fullList(revokedCAs)
		list.Scope = pick(rng, nil, nil, nil, nil, nil, &trusttest.Scope{OnlyCAs: true}, &trusttest.Scope{OnlyCards: true})
		w.lists = append(w.lists, list.SignedBy(w.root))
	}
	return w
}

// point returns one of a few distribution points, which may have only some reasons.
func (w *world) point() trusttest.Scope {
	point := pick(w.rng, trusttest.Scope{URL: "http://crl.example/1"}, trusttest.Scope{URL: "http://crl.example/2"},
		trusttest.Scope{Directory: "CRL1"}, trusttest.Scope{Directory: "crl1", URL: "http://crl.example/2"})
	point.Reasons = w.reasons()
	return point
}

func (w *world) reasons() []int {
	return pick(w.rng, nil, nil, nil, nil, []int{1, 2, 8}, []int{3, 4, 5, 6, 7})
}

// issueCards issues cards with the keys of one CA.
func (w *world) issueCards(keys []*trusttest.Holder) (cards []*generatedCard) {
	for range 6 {
		var points []trusttest.Scope
		for range w.rng.IntN(3) {
			points = append(points, w.point())
		}
		key := w.rng.IntN(len(keys))
		cards = append(cards, &generatedCard{Holder: cardOf(keys[key], points...), hasEarlierKey: key > 0, points: points})
	}
	w.cards = append(w.cards, cards...)
	return cards
}

// fullList returns a list that is current, or sometimes overdue.
func (w *world) fullList(entries []trusttest.Entry) trusttest.List {
	list := trusttest.List{Number: 10, Issued: day(0).Add(-2 * time.Hour), Entries: entries}
	if w.oneIn(15) {
		list.Issued = day(-3)
	}
	return list
}

// publish signs a few series of lists with one key, each with a scope of its own and perhaps with a delta.
func (w *world) publish(key *trusttest.Holder, cards []*generatedCard) {
	var published []string
	for range w.rng.IntN(4) {
		partial := trusttest.Scope{Reasons: w.reasons(), OnlyCards: true}
		scope := pick(w.rng, nil, &partial, &trusttest.Scope{OnlyCAs: true}, new(w.point()), new(w.point()), new(w.point()))
		if slices.Contains(published, fmt.Sprint(scope)) {
			continue
		}
		published = append(published, fmt.Sprint(scope))
		hasDelta := w.oneIn(3)
		entries, changes := w.entries(cards, hasDelta)
		full := w.fullList(entries)
		full.Scope = scope
		w.lists = append(w.lists, full.SignedBy(key))
		if hasDelta {
			delta := trusttest.List{
				Number: 11, Base: full.Number, Issued: day(0).Add(-time.Hour), Scope: scope, Entries: changes,
			}
			w.lists = append(w.lists, delta.SignedBy(key))
		}
		for _, card := range cards {
			card.scopes = append(card.scopes, *cmp.Or(scope, &trusttest.Scope{}))
		}
	}
}

// entries returns the entries of a full list and of its delta.
func (w *world) entries(cards []*generatedCard, hasDelta bool) (full, delta []trusttest.Entry) {
	for _, card := range cards {
		if !w.oneIn(6) {
			continue
		}
		reason := pick(w.rng, 0, trusttest.KeyCompromise, trusttest.Left, trusttest.Hold, trusttest.Hold)
		entry := trusttest.Entry{Of: card.Holder, Reason: reason}
		switch {
		case hasDelta && reason == trusttest.Hold && w.oneIn(2):
			full, delta = append(full, entry), append(delta, trusttest.Entry{Of: card.Holder, Reason: trusttest.Lifted})
			continue
		case hasDelta && w.oneIn(2):
			delta = append(delta, entry)
		default:
			full = append(full, entry)
		}
		card.isListed = true
	}
	return full, delta
}

// askOpenSSL returns the faults that OpenSSL finds for each card.
func (w *world) askOpenSSL(t *testing.T) [][]fault {
	dir := t.TempDir()
	write := func(name string, text []byte) string {
		if err := os.WriteFile(filepath.Join(dir, name), text, 0o600); err != nil {
			t.Fatal(err)
		}
		return name
	}
	// OpenSSL looks for the other keys of a CA only among the untrusted certificates. Neither file may be empty.
	stranger := caForm("Stranger").IssuedBy(nil)
	arguments := []string{
		"verify", "-crl_check_all", "-extended_crl", "-use_deltas", "-attime", fmt.Sprint(day(0).Unix()), "-no-CApath",
		"-CAfile", write("root", trusttest.CertificateFile(w.root)),
		"-untrusted", write("issuing", trusttest.CertificateFile(append(w.issuing, stranger)...)),
		"-CRLfile", write("lists", trusttest.ListFile(append(w.lists, on(0).SignedBy(stranger))...)),
	}
	for i, card := range w.cards {
		arguments = append(arguments, write(fmt.Sprint("card", i), trusttest.CertificateFile(card.Holder)))
	}
	var accepted, rejected strings.Builder
	cmd := exec.CommandContext(t.Context(), "openssl", arguments...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = dir, &accepted, &rejected
	_ = cmd.Run() // it fails if it rejects any card

	faults := make([][]fault, len(w.cards))
	var pending []fault
	errorLine := regexp.MustCompile(`(?m)^error (?:(\d+) at (\d+) depth|card(\d+):)`)
	for _, line := range errorLine.FindAllStringSubmatch(rejected.String(), -1) {
		code, _ := strconv.Atoi(line[1])
		depth, _ := strconv.Atoi(line[2])
		if card, err := strconv.Atoi(line[3]); err == nil {
			faults[card], pending = pending, nil
		} else {
			pending = append(pending, fault{code, depth})
		}
	}
	for i := range w.cards {
		if strings.Contains(accepted.String(), fmt.Sprintf("card%d: OK", i)) != (faults[i] == nil) {
			t.Fatalf("OpenSSL has no verdict on card %d:\n%s%s", i, &accepted, &rejected)
		}
	}
	return faults
}
