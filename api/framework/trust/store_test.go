package trust_test

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"fmt"
	"strings"
	"testing"

	"vertebra/api/framework/trust"
	"vertebra/api/framework/trust/trusttest"
)

func (f files) store(t *testing.T) *trust.Store {
	t.Helper()
	s, err := trust.NewStore(trusttest.Certificates(f.cas...), f.lists)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestListsThatCannotTakeEffectAreRejected(t *testing.T) {
	ca := caForm("Cards").IssuedBy(nil)
	extension := func(number int, value ...byte) []pkix.Extension {
		return []pkix.Extension{{Id: asn1.ObjectIdentifier{2, 5, 29, number}, Value: value}}
	}
	indirect := Entry{Of: cardOf(ca), Extensions: extension(29, 0x30, 0)}
	nameless := on(1)
	nameless.Extensions = extension(28, 0x30, 4, 0xa0, 2, 0xa0, 0)
	// A version 1 list has no version field, and so starts with the algorithm.
	algorithm := pkix.AlgorithmIdentifier{Algorithm: asn1.ObjectIdentifier{1, 2, 840, 10045, 4, 3, 2}}
	version1, err := asn1.Marshal([]any{[]any{algorithm}, algorithm, asn1.BitString{}})
	if err != nil {
		t.Fatal(err)
	}
	base := trusting(ca)
	for _, test := range []struct {
		files
		want string
	}{
		{base.with(ca, delta(2, 1)), "add that to the file"},
		{base.with(ca, on(0), delta(2, 1)), "add that to the file"},
		{base.with(ca, on(1, indirect)), "indirect"},
		{base.with(ca, nameless), "invalid issuing distribution point"},
		{base.with(caForm("Cards").IssuedBy(nil), on(1)), "not signed by any"},
		{files{lists: [][]byte{version1}}, "crlnumber"},
	} {
		_, err := trust.NewStore(trusttest.Certificates(test.cas...), test.lists)
		if !strings.Contains(fmt.Sprint(err), test.want) {
			t.Errorf("got %v, want %q", err, test.want)
		}
	}
}

func TestConnectionsNeedNoListButObeyEveryEntry(t *testing.T) {
	root, otherRoot := caForm("Root").IssuedBy(nil), caForm("Other root").IssuedBy(nil)
	policy := caForm("Policy").IssuedBy(root)
	ca, crossed := caForm("Clients").IssuedBy(policy), reissued(policy, otherRoot, day(900))
	client := cardOf(ca)
	base, cross := trusting(root, policy, ca), trusting(root, policy, ca, otherRoot, crossed)
	for name, test := range map[string]struct {
		files
		want bool
	}{
		"no list":              {base, true},
		"its CA has gone":      {trusting(root, policy), false},
		"an entry of tomorrow": {base.with(ca, on(1, Entry{Of: client})), false},
		"a suspension":         {base.with(ca, on(0, Entry{Of: client, Reason: trusttest.Hold})), false},
		"its CA":               {base.with(policy, on(0, Entry{Of: ca})), false},
		"the CA above its CA":  {base.with(root, on(0, Entry{Of: policy})), false},
		"one of two paths":     {cross.with(root, on(0, Entry{Of: policy})), true},
		"a stolen key":         {cross.with(root, on(0, Entry{Of: policy, Reason: trusttest.CACompromise})), false},
	} {
		if got := test.store(t).TrustsChain(trusttest.Certificates(client, ca), day(0)); got != test.want {
			t.Errorf("%s: trusted: %v", name, got)
		}
	}
}

func TestHistoryRejectsFilesThatGoBack(t *testing.T) {
	ca, other := caForm("Cards").IssuedBy(nil), caForm("Other").IssuedBy(nil)
	one, two := Scope{URL: "http://crl.example/1"}, Scope{URL: "http://crl.example/2"}
	of := func(lists ...List) files { return trusting(ca).with(ca, lists...) }
	both := trusting(ca, other).with(ca, on(5))
	const never, always, forConnections = "never", "always", "for connections"
	for name, test := range map[string]struct {
		versions []files
		rejected string
	}{
		"a first list":              {[]files{of(), of(on(5))}, never},
		"the same list":             {[]files{of(on(5)), of(on(5))}, never},
		"a newer list":              {[]files{of(on(5)), of(on(6))}, never},
		"an older list":             {[]files{of(on(5)), of(on(4))}, always},
		"older, without a number":   {[]files{of(List{Issued: day(5)}), of(List{Issued: day(4)})}, always},
		"an older one beside it":    {[]files{of(on(5)), of(on(5), on(4))}, never},
		"the delta has gone":        {[]files{of(on(5), delta(6, 5)), of(on(5))}, always},
		"a full list after a delta": {[]files{of(on(5), delta(6, 5)), of(on(7))}, never},
		"no file":                   {[]files{of(on(5)), of()}, always},
		"the list goes with its CA": {[]files{of(on(5)), trusting(other)}, never},
		"the CA returns with less":  {[]files{of(on(5)), trusting(other), of(on(4))}, always},
		"one CA's list has gone":    {[]files{both.with(other, on(5)), both}, forConnections},
		"a partition has gone": {[]files{of(scoped(one, on(5)), scoped(two, on(5))),
			of(scoped(one, on(6)))}, forConnections},
		"partitions count apart":     {[]files{of(scoped(one, on(5))), of(scoped(one, on(5)), scoped(two, on(1)))}, never},
		"a whole list replaces one":  {[]files{of(scoped(one, on(5))), of(on(6))}, never},
		"an old whole list does not": {[]files{of(scoped(one, on(5))), of(on(4))}, forConnections},
	} {
		var history trust.History
		last := len(test.versions) - 1
		for _, version := range test.versions[:last] {
			history = history.With(version.store(t))
		}
		for _, keepsSeries := range []bool{false, true} {
			err := history.Check(test.versions[last].store(t), keepsSeries)
			want := test.rejected == always || (test.rejected == forConnections && keepsSeries)
			if (err != nil) != want {
				t.Errorf("%s (keeps series: %v): %v", name, keepsSeries, err)
			}
		}
	}
}

// Nodes store their suspensions in any order, and more than once.
func TestSuspensionsMergeInAnyOrder(t *testing.T) {
	all := []trust.Suspension{{}}
	for n := range int64(2 * 2 * 3 * 3) {
		s := trust.Suspension{Since: n % 2, Series: trust.Series{SignerSince: n / 2 % 2}}
		s.Listed.Issued = 1 + n/4%3
		if later := n / 12; later > 0 {
			s.Lifted.Issued = s.Listed.Issued + later
		}
		all = append(all, s)
	}
	for _, a := range all {
		for _, b := range all {
			if merged := a.Merge(b); merged != b.Merge(a) || merged != merged.Merge(merged) || merged != merged.Merge(b) {
				t.Fatalf("%+v and %+v give %+v", a, b, merged)
			}
		}
	}
}

// No distribution point, in a list or in a card, makes the judgement panic or hides an entry.
func FuzzDistributionPoints(f *testing.F) {
	ca := caForm("Cards").IssuedBy(nil)
	card := cardOf(ca, Scope{URL: "u:1", Directory: "CRL 1", Reasons: []int{1}})
	points := card.Extensions[len(card.Extensions)-1]
	f.Add([]byte{0x30, 9, 0xa0, 7, 0xa0, 5, 0x86, 3, 'u', ':', '1'}, points.Value)
	f.Add([]byte{0x30, 4, 0x83, 2, 3, 0x08}, []byte{0x30, 4, 0x30, 2, 0xa2, 0})
	f.Fuzz(func(t *testing.T, scope, cardPoints []byte) {
		list := on(1, Entry{Of: card})
		list.Extensions = []pkix.Extension{{Id: asn1.ObjectIdentifier{2, 5, 29, 28}, Value: scope}}
		var node trusttest.Node
		if node.Install([]*Holder{ca}, list.SignedBy(ca)) != nil {
			return
		}
		changed := *card.Certificate
		changed.Extensions = []pkix.Extension{{Id: points.Id, Value: cardPoints}}
		node.Current().Judge(&changed, day(0), day(0))
		if got := node.Current().Judge(&changed, day(1), day(1)); got.Reason != trust.Listed {
			t.Errorf("got %+v", got)
		}
	})
}

// The shortcut never misses a certificate that crypto/x509 can parse.
func FuzzMayBeListed(f *testing.F) {
	ca := caForm("Cards").IssuedBy(nil)
	for range 4 {
		f.Add(cardOf(ca).Raw)
	}
	f.Fuzz(func(t *testing.T, der []byte) {
		var node trusttest.Node
		node.Current().MayBeListed(der)
		c, err := x509.ParseCertificate(der)
		if err != nil {
			return
		}
		issuer := &Holder{Certificate: new(*ca.Certificate), Key: ca.Key}
		issuer.RawSubject = c.RawIssuer
		if node.Install([]*Holder{issuer}, on(0, Entry{Of: &Holder{Certificate: c}}).SignedBy(ca)) != nil {
			return
		}
		if !node.Current().MayBeListed(der) {
			t.Errorf("the serial number %v is missed", c.SerialNumber)
		}
	})
}
