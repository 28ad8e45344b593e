package trust_test

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"strings"
	"testing"
	"time"

	"vertebra/api/framework/trust"
	"vertebra/api/framework/trust/trusttest"
)

// These keep the tables short.
type (
	Entry  = trusttest.Entry
	Form   = trusttest.Form
	Holder = trusttest.Holder
	List   = trusttest.List
	Scope  = trusttest.Scope
)

// day returns a time relative to the one at which an order arrives by default.
func day(n int) time.Time { return time.Date(2030, 6, 1+n, 12, 0, 0, 0, time.UTC) }

func caForm(name string) Form { return Form{Name: name, IsCA: true, From: day(-900), To: day(900)} }

// cardOf returns a card that expires on day 100.
func cardOf(ca *Holder, points ...Scope) *Holder {
	return Form{Name: "Dr Thackray", From: day(-100), To: day(100), Points: points}.IssuedBy(ca)
}

// reissued returns another certificate for a CA's name and key.
func reissued(ca, by *Holder, to time.Time) *Holder {
	return Form{Name: ca.Subject.CommonName, IsCA: true, From: ca.NotBefore, To: to, Key: ca.Key}.IssuedBy(by)
}

// on returns a full list that is issued on a day, and has a number that grows with it.
func on(n int, entries ...Entry) List {
	return List{Number: int64(1000 + n), Issued: day(n), Entries: entries}
}

// delta returns a delta since the full list of another day.
func delta(n, base int, entries ...Entry) List {
	l := on(n, entries...)
	l.Base = on(base).Number
	return l
}

func scoped(s Scope, l List) List {
	l.Scope = &s
	return l
}

// files is one version of a node's files.
type files struct {
	cas   []*Holder
	lists [][]byte
}

func trusting(cas ...*Holder) files { return files{cas: cas} }

// with returns the files with further lists of a CA.
func (f files) with(ca *Holder, lists ...List) files {
	f.lists = append([][]byte(nil), f.lists...)
	for _, l := range lists {
		f.lists = append(f.lists, l.SignedBy(ca))
	}
	return f
}

func TestJudge(t *testing.T) {
	root, otherRoot := caForm("Root").IssuedBy(nil), caForm("Other root").IssuedBy(nil)
	ca, sibling := caForm("Cards").IssuedBy(root), caForm("Sibling").IssuedBy(root)
	renewal := caForm("Cards")
	renewal.From = day(-200)
	newKey, namesake := renewal.IssuedBy(root), renewal.IssuedBy(otherRoot)
	crossed, expired := reissued(ca, otherRoot, day(900)), reissued(ca, root, day(-10))
	lower := caForm("Lower").IssuedBy(ca)

	one, two := Scope{URL: "http://crl.example/1"}, Scope{URL: "http://crl.example/2"}
	compromises, otherReasons := []int{1, 2, 8}, []int{3, 4, 5, 6, 7}
	card, cardAtTwo, newCard := cardOf(ca), cardOf(ca, two), cardOf(newKey)
	inDirectory := cardOf(ca, Scope{Directory: "CRL  7"})
	split := cardOf(ca, Scope{URL: one.URL, Reasons: compromises}, Scope{URL: two.URL, Reasons: otherReasons})
	broken := cardOf(ca)
	broken.SignatureAlgorithm = x509.ECDSAWithSHA1

	// The CA's name in another string type, as some programs write it in a list.
	misspelt := &Holder{Certificate: new(*ca.Certificate), Key: ca.Key}
	misspelt.RawSubject = []byte(strings.Replace(string(ca.RawSubject), "\x55\x04\x03\x13", "\x55\x04\x03\x0c", 1))
	opaque := on(-1)
	opaque.Extensions = []pkix.Extension{{Id: asn1.ObjectIdentifier{1, 2, 3}, Critical: true, Value: []byte{5, 0}}}
	invalidSince := func(text string) Entry {
		value := append([]byte{asn1.TagGeneralizedTime, byte(len(text))}, text...)
		return Entry{Of: card, Extensions: []pkix.Extension{{Id: asn1.ObjectIdentifier{2, 5, 29, 24}, Value: value}}}
	}
	entry := func(of *Holder, reason int) Entry { return Entry{Of: of, Reason: reason} }
	left, stolen := entry(card, trusttest.Left), entry(card, trusttest.KeyCompromise)
	lifted := entry(card, trusttest.Lifted)
	held := Entry{Of: card, Reason: trusttest.Hold, At: day(-5)}
	heldAtTwo := Entry{Of: cardAtTwo, Reason: trusttest.Hold, At: day(-5)}

	base := trusting(root, ca, sibling).with(root, on(-9))
	renewed := trusting(root, ca, newKey).with(root, on(-9))
	cross := trusting(root, ca, otherRoot, crossed).with(ca, on(-1))
	// of returns the usual files with some lists of the card's CA.
	of := func(lists ...List) files { return base.with(ca, lists...) }
	type history = []files

	const covered, listed, noCA, noList = trust.Covered, trust.Listed, trust.NoCA, trust.NoList
	for _, test := range []struct {
		name    string
		card    *Holder
		history history
		want    trust.Reason
		// missing is a part of the verdict's field. signed and arrived are days.
		missing         string
		signed, arrived int
	}{
		// The CA.
		{name: "a complete list", card: card, history: history{of(on(-1))}, want: covered},
		{name: "no files", card: card, want: noCA, missing: `the CA "CN=Cards"`},
		{name: "an unknown CA", card: cardOf(otherRoot),
			history: history{of(on(-1))}, want: noCA, missing: `"CN=Other root"`},
		{name: "an unknown key of a known CA", card: newCard,
			history: history{of(on(-1))}, want: noCA, missing: "the card's key"},
		{name: "a removed CA", card: card, history: history{of(on(-1)), trusting(root)}, want: noCA},
		{name: "an expired CA", card: card, history: history{trusting(expired).with(ca, on(-1))}, want: noCA},
		{name: "a CA that expired after a backdated signature", card: card,
			history: history{trusting(expired).with(ca, on(-1))},
			signed:  -20, want: noCA},
		{name: "a self-signed card", card: cardOf(nil), history: history{of(on(-1))}, want: noCA, missing: "self-signed"},
		{name: "a hostile name", card: cardOf(caForm("a\nb" + strings.Repeat("c", 9000)).IssuedBy(nil)),
			want: noCA, missing: `a\nb`},
		{name: "SHA-1", card: broken, history: history{of(on(-1))}, want: trust.Unacceptable},

		// The card's validity.
		{name: "queued for a week", card: card, history: history{of(on(-1))}, signed: 99, arrived: 107, want: covered},
		{name: "queued for longer", card: card, history: history{of(on(-1))}, signed: 99, arrived: 108, want: trust.Outdated},
		{name: "signed after the expiry", card: card,
			history: history{of(on(-1))}, signed: 101, arrived: 101, want: trust.Outdated},
		{name: "too early", card: card, history: history{of(on(-1))}, signed: -100, arrived: -108, want: trust.Outdated},

		// Scopes.
		{name: "no list", card: card, history: history{base}, want: noList, missing: `CRL of the CA "CN=Cards"`},
		{name: "an overdue list", card: card, history: history{of(on(-300))}, want: covered},
		{name: "a list without a scope", card: cardAtTwo, history: history{of(on(-1))}, want: covered},
		{name: "its partition", card: cardAtTwo, history: history{of(scoped(two, on(-1)))}, want: covered},
		{name: "another partition", card: cardAtTwo,
			history: history{of(scoped(one, on(-1)))}, want: noList, missing: two.URL},
		{name: "a partition, for a card without one", card: card, history: history{of(scoped(one, on(-1)))}, want: noList},
		{name: "an entry in another partition", card: card, history: history{of(scoped(one, on(-1, left)))}, want: listed},
		{name: "its directory name", card: inDirectory, want: covered,
			history: history{of(scoped(Scope{Directory: "crl 7", URL: one.URL}, on(-1)))}},
		{name: "another directory name", card: inDirectory, want: noList, missing: "CN=CRL  7",
			history: history{of(scoped(Scope{Directory: "CRL 8"}, on(-1)))}},
		{name: "a relative name", card: card, history: history{of(scoped(Scope{Relative: "CRL 8"}, on(-1)))}, want: noList},
		{name: "some reasons", card: card, history: history{of(scoped(Scope{Reasons: otherReasons}, on(-1)))}, want: noList},
		{name: "all reasons in two lists", card: card, want: covered,
			history: history{of(scoped(Scope{Reasons: otherReasons}, on(-1)), scoped(Scope{Reasons: compromises}, on(-1)))}},
		{name: "one of its two points", card: split,
			history: history{of(scoped(two, on(-1)))}, want: noList, missing: one.URL},
		{name: "both its points", card: split, history: history{of(scoped(one, on(-1)), scoped(two, on(-1)))}, want: covered},
		{name: "a list of cards", card: card, history: history{of(scoped(Scope{OnlyCards: true}, on(-1)))}, want: covered},
		{name: "a list of CAs", card: card, history: history{of(scoped(Scope{OnlyCAs: true}, on(-1)))}, want: noList},
		{name: "an unknown critical extension", card: card, history: history{of(opaque)}, want: noList},
		{name: "no list of the root", card: card,
			history: history{trusting(root, ca).with(ca, on(-1))}, want: noList, missing: "CN=Root"},
		{name: "a root's list of cards", card: card, want: noList,
			history: history{trusting(root, ca).with(ca, on(-1)).with(root, scoped(Scope{OnlyCards: true}, on(-1)))}},
		{name: "a CA without its root", card: card, history: history{trusting(ca).with(ca, on(-1))}, want: covered},

		// Renewed keys.
		{name: "the former key's list", card: newCard, history: history{renewed.with(ca, on(-1))}, want: noList},
		{name: "the later key's list", card: card, history: history{renewed.with(newKey, on(-1))}, want: covered},
		{name: "an entry of the later key", card: card, history: history{renewed.with(newKey, on(-1, left))}, want: listed},
		{name: "a stolen later key", card: card, want: noList,
			history: history{renewed.with(root, on(-2, entry(newKey, trusttest.CACompromise))).with(newKey, on(-1))}},
		{name: "a namesake's list", card: card, want: noList,
			history: history{trusting(ca, namesake).with(namesake, on(-1))}},

		// Entries.
		{name: "left before the order", card: card, history: history{of(on(0, left))}, signed: -1, want: listed},
		{name: "left after the order", card: card, history: history{of(on(1, left))}, want: covered},
		{name: "stolen after the order", card: card, history: history{of(on(1, stolen))}, want: listed},
		{name: "aACompromise", card: card, history: history{of(on(1, entry(card, trusttest.AACompromise)))}, want: listed},
		{name: "invalid earlier", card: card, history: history{of(on(1, invalidSince("20300531120000Z")))}, want: listed},
		{name: "invalid later", card: card, history: history{of(on(0, invalidSince("20310101000000Z")))}, want: listed},
		{name: "an unreadable date", card: card, history: history{of(on(1, invalidSince("last week")))}, want: listed},
		{name: "another string type", card: card, history: history{base.with(misspelt, on(-1, left))}, want: listed},
		{name: "an entry of another CA", card: card, history: history{of(on(-1)).with(sibling, on(-1, left))}, want: covered},
		{name: "a dropped entry", card: card, history: history{of(on(1, stolen)), of(on(2))}, want: listed},
		{name: "an entry in a delta", card: card, history: history{of(on(-2), delta(-1, -2, left))}, want: listed},
		{name: "a delta that drops an entry", card: card,
			history: history{of(on(-2, left), delta(-1, -2, lifted))}, want: listed},

		// Suspensions.
		{name: "suspended", card: card, history: history{of(on(-1, held))}, want: listed},
		{name: "before the suspension", card: card,
			history: history{of(on(-1, held))}, signed: -6, arrived: -6, want: covered},
		{name: "suspended by a delta", card: card, history: history{of(on(-2), delta(-1, -2, held))}, want: listed},
		{name: "lifted by a delta", card: card, want: covered,
			history: history{of(on(-2, held)), of(delta(-1, -2, lifted), on(-2, held))}},
		{name: "an outdated delta", card: card, history: history{of(delta(-2, -3, lifted), on(-1, held))}, want: listed},
		{name: "held in an outdated list", card: card, history: history{of(on(-1), on(-2, held))}, want: covered},
		{name: "held beside another partition", card: card,
			history: history{of(on(-2, held), scoped(one, on(-1)))}, want: listed},
		{name: "lifted in time", card: card, history: history{of(on(1, held)), of(on(100)), of(on(101))}, want: covered},
		{name: "expired under suspension", card: card, history: history{of(on(1, held)), of(on(101))}, want: listed},
		{name: "expired, and removed by a delta", card: card, want: listed,
			history: history{of(on(1, held)), of(on(1, held), delta(101, 1, lifted))}},
		{name: "suspended again", card: card,
			history: history{of(on(1, held)), of(on(2)), of(on(3, held)), of(on(101))}, want: listed},
		{name: "its date has moved", card: card, want: listed,
			history: history{of(on(1, held)), of(on(101, entry(card, trusttest.Hold))), of(on(102))}},
		{name: "between two suspensions", card: card, want: covered,
			history: history{of(on(-3, held)), of(on(-2)), of(on(1, entry(card, trusttest.Hold))), of(on(101))}},
		{name: "revoked under suspension", card: card, history: history{of(on(1, held)), of(on(2, left))}, want: listed},
		{name: "revoked after it was lifted", card: card,
			history: history{of(on(1, held)), of(on(2)), of(on(3, left))}, want: covered},
		{name: "an older list", card: card, history: history{of(on(2, held)), of(on(1))}, want: listed},
		{name: "its partition has gone", card: cardAtTwo, want: listed,
			history: history{of(scoped(two, on(1, heldAtTwo))), of(scoped(one, on(2)))}},
		{name: "lifted by a complete list", card: cardAtTwo,
			history: history{of(scoped(two, on(1, heldAtTwo))), of(on(2))}, want: covered},
		{name: "lifted by a later key", card: card,
			history: history{of(on(1, held)), renewed.with(newKey, on(2))}, want: covered},
		{name: "not lifted by a former key", card: newCard, want: listed,
			history: history{renewed.with(newKey, on(-1, entry(newCard, trusttest.Hold))), renewed.with(ca, on(2))}},
		{name: "not lifted beside its own list", card: card, want: listed,
			history: history{of(on(2, held)), renewed.with(ca, on(1)).with(newKey, on(3))}},

		// Revoked CAs.
		{name: "its CA", card: card, history: history{of(on(-1)).with(root, on(0, entry(ca, trusttest.Left)))}, want: listed},
		{name: "its CA, later", card: card,
			history: history{of(on(-1)).with(root, on(1, entry(ca, trusttest.Left)))}, want: covered},
		{name: "its CA, stolen later", card: card,
			history: history{of(on(-1)).with(root, on(1, entry(ca, trusttest.CACompromise)))}, want: listed},
		{name: "another CA", card: card,
			history: history{of(on(-1)).with(root, on(0, entry(sibling, trusttest.CACompromise)))}, want: covered},
		{name: "the CA above its CA", card: cardOf(lower), want: listed,
			history: history{trusting(root, ca, lower).with(root, on(0, entry(ca, trusttest.Left)))}},
		{name: "one of two paths", card: card, want: covered,
			history: history{cross.with(root, on(0, entry(ca, trusttest.Left))).with(otherRoot, on(0))}},
		{name: "one path, and no list for the other", card: card, want: noList, missing: "Other root",
			history: history{cross.with(root, on(0, entry(ca, trusttest.Left)))}},
		{name: "both paths", card: card, want: listed,
			history: history{cross.with(root, on(0, entry(ca, trusttest.Left))).
				with(otherRoot, on(0, entry(crossed, trusttest.Left)))}},
		{name: "a cross-certified stolen key", card: card, want: listed,
			history: history{cross.with(root, on(0, entry(ca, trusttest.KeyCompromise))).with(otherRoot, on(0))}},
		{name: "an expired predecessor", card: card, want: listed,
			history: history{trusting(root, ca, expired).with(ca, on(-1)).with(root, on(0, entry(ca, trusttest.Left)))}},
		{name: "a CA that was removed before its revocation", card: card, want: listed,
			history: history{of(on(-1)), trusting(root).with(root, on(1, entry(ca, trusttest.CACompromise))),
				trusting(sibling)}},
	} {
		var node trusttest.Node
		for _, version := range test.history {
			if err := node.Install(version.cas, version.lists...); err != nil {
				t.Fatalf("%s: %v", test.name, err)
			}
		}
		state := node.Current()
		got := state.Judge(test.card.Certificate, day(test.signed), day(test.arrived))
		status := trust.Revoked
		switch test.want {
		case covered:
			status = trust.Trusted
		case noCA, noList:
			status = trust.Unknown
		}
		if got.Reason != test.want || got.Status != status || !strings.Contains(got.Missing, test.missing) {
			t.Errorf("%s: got %+v, want %q with %q", test.name, got, test.want, test.missing)
		}
		if len(got.Missing) > 300 || strings.Contains(got.Missing, "\n") || strings.Contains(got.Missing, "Thackray") {
			t.Errorf("%s: the verdict is not fit for a log: %q", test.name, got.Missing)
		}
		if test.want == listed && !state.MayBeListed(test.card.Raw) {
			t.Errorf("%s: the shortcut misses the revocation", test.name)
		}
	}
}

// A release parses no certificate that has never been in a list.
func TestShortcutPassesOtherCards(t *testing.T) {
	root := caForm("Root").IssuedBy(nil)
	ca, stolen := caForm("Cards").IssuedBy(root), caForm("Stolen").IssuedBy(root)
	version := trusting(root, ca, stolen).with(root, on(0, Entry{Of: stolen})).with(ca, on(0, Entry{Of: cardOf(ca)}))
	var node trusttest.Node
	if err := node.Install(version.cas, version.lists...); err != nil {
		t.Fatal(err)
	}
	if node.Current().MayBeListed(cardOf(ca).Raw) {
		t.Error("a sound card may be listed")
	}
}
